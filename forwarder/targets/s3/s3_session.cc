#include "forwarder/targets/s3/s3_session.h"

#include <algorithm>
#include <deque>
#include <map>

#include "crypto/digest.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/targets/s3/s3_error.h"

namespace holdfast {
namespace {

constexpr std::size_t kCallsAtOnce = 8;
constexpr int kAttemptsOfACall = 3;

HttpClientOptions session_client_options(HttpClientOptions options, Nanoseconds deadline) {
  options.window = std::min(options.window, kCallsAtOnce);
  options.deadline = deadline;
  return options;
}

// A store sends the status of a copy or a completion first, and then spaces until it knows the result.
void reveal_error_in_success(HttpResponse& response) {
  const std::size_t error = response.status == 200 ? response.body.find("<Error") : std::string::npos;
  if (error == std::string::npos) return;
  response.status = 500;
  response.body.erase(0, error);
}

Error error_of_fault(const HttpResponse& response) {
  if (const auto hold = outcome_of_fault(response))
    return coded_error(ErrorKind::unavailable, hold->state, explanation(*hold));
  return coded_error(ErrorKind::unavailable, "no_answer", http_fault_text(response.fault));
}

}  // namespace

S3Session::S3Session(const S3TargetOptions& options, Nanoseconds deadline)
    : credentials_(options.credentials_file, options.profile),
      proxy_login_(options.proxy_login_file, SecretKind::password),
      bucket_(options.place, *options.clock),
      client_(session_client_options(options.client, deadline)) {}

Result<void> S3Session::send_all(std::uint32_t count, const MakeCall& make, const Judge& judge) {
  const auto login = proxy_login_.read_if_named();
  if (!credentials_.refresh().ok() || !login.ok())
    return coded_error(ErrorKind::unavailable, "file_unusable", code_text("file_unusable"));
  struct OpenCall {
    S3Call call;
    int attempts = 0;
    std::uint64_t lessons = 0;
  };
  std::map<std::uint32_t, OpenCall> open;
  std::deque<std::uint32_t> waiting;
  std::uint32_t made = 0;
  Result<void> result;

  const HttpClient::Next next = [&]() -> std::optional<HttpRequest> {
    if (!result.ok() || (waiting.empty() && made == count)) return std::nullopt;
    if (waiting.empty()) {
      open.emplace(made, OpenCall{make(made)});
      waiting.push_back(made++);
    }
    OpenCall& one = open.at(waiting.front());
    ++one.attempts;
    one.lessons = bucket_.lessons();
    const ByteView body = as_bytes(one.call.body);
    HttpRequest request = bucket_.request(one.call.method, one.call.key, credentials_.credentials(), one.call.headers,
                                          body, to_hex(sha256(body)), one.call.query);
    request.tag = waiting.front();
    request.proxy_login = *login;
    waiting.pop_front();
    return request;
  };
  const auto ended = [&](std::size_t tag, HttpResponse response) {
    const auto index = static_cast<std::uint32_t>(tag);
    const OpenCall& one = open.at(index);
    reveal_error_in_success(response);
    const bool had_wrong_clock =
        response.status / 100 == 4 && (one.lessons != bucket_.lessons() || bucket_.learn_time(response));
    const bool may_pass =
        response.fault == HttpFault::cut_off || (response.status / 100 == 5 && response.status != 501);
    if ((had_wrong_clock || may_pass) && one.attempts < kAttemptsOfACall) return waiting.push_back(index);
    open.erase(index);
    if (result.ok()) result = is_conclusive(response) ? judge(index, response) : error_of_fault(response);
  };
  if (!client_.carry(next, ended).ok())
    return coded_error(ErrorKind::unavailable, "no_answer", "the join was interrupted; it starts again by itself");
  return result;
}

Result<HttpResponse> S3Session::send(const S3Call& call) {
  HttpResponse only;
  const auto keep = [&](std::uint32_t /*index*/, const HttpResponse& response) {
    only = response;
    return Result<void>();
  };
  HOLDFAST_TRY(send_all(1, [&](std::uint32_t /*index*/) { return call; }, keep));
  return only;
}

}  // namespace holdfast
