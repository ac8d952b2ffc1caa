#include "appliance/intake/sources/http/http_source.h"

#include <utility>

#include "appliance/base/progress.h"
#include "appliance/intake/sources/http/relayed_headers.h"
#include "appliance/intake/sources/http/request_credentials.h"
#include "appliance/intake/sources/http/request_method.h"
#include "crypto/digest.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kFull = "the spool is full";
constexpr std::string_view kStopping = "holdfast is stopping or reloading";
constexpr Nanoseconds kLineAlertLasts = std::chrono::minutes(10);
// So many requests, each alone and soon after the last, show a producer for which thread switches matter.
constexpr std::uint64_t kLoneRequests = 4;
constexpr Nanoseconds kLoneRequestGap = std::chrono::milliseconds(10);

struct MessagePosition {
  std::uint64_t request;
  std::size_t index;
};

MessagePosition position_of(const Incoming& message) {
  const std::string_view receipt = message.receipt;
  const std::size_t colon = receipt.find(':');
  return {parse_decimal<std::uint64_t>(receipt.substr(0, colon)).value_or(UINT64_MAX),
          parse_decimal<std::size_t>(receipt.substr(colon + 1)).value_or(0)};
}

ServerResponse not_accepting(std::string_view why) {
  return error_response(503, "not_accepting", std::string(why) + "; try again later");
}

// The listener serves no page, so comparing with Host would only admit a page that rebinds its own name.
bool is_foreign(std::string_view origin, const ServerOptions& server) {
  return origin != (server.tls_cert.empty() ? "http://" : "https://") + server.listen.local_text();
}

// Without a length, HTTP takes a request to have no body, so a body that follows it would be acknowledged and lost.
// One with a query and no Content-Type is taken to be complete, like that of `curl -X POST 'URL?id=1'`.
bool needs_length(const ServerRequest& request) {
  const bool has_query = request.target.size() > request.path().size() + 1;
  return request.lacks_length() && (!has_query || request.header("Content-Type"));
}

// A Basic login counts whatever its user is. If the token file cannot be read, any credential may be a token.
bool has_listener_token(ListenerGate& gate, const Header& header) {
  if (!is_relayed_credential(header)) return false;
  std::vector<OfferedToken> tokens{OfferedToken{header.value}};
  for (OfferedToken& one : offered_tokens({"POST", "/", {{"Authorization", header.value}}, {}}, ""))
    tokens.push_back({std::move(one.secret)});
  const auto name = gate.authenticate(tokens);
  return !name || name->has_value();
}

bool has_basic_login(const ServerRequest& request) {
  constexpr std::string_view kScheme = "Basic ";
  return equal_ignoring_case(request.header("Authorization").value_or("").substr(0, kScheme.size()), kScheme);
}

// Other requests are read even while they must be refused, because only the body tells a retry from the next reading.
bool is_refused_unread(const ServerRequest& request) {
  constexpr std::uint64_t kLargestComparedBody = 64 << 10;
  return parse_decimal<std::uint64_t>(request.header("Content-Length").value_or("")).value_or(0) > kLargestComparedBody;
}

std::uint32_t retry_digest(const ServerRequest& request) {
  ByteView content = request.body;
  if (const auto key = request.header("Idempotency-Key")) {
    content = as_bytes(*key);
  } else if (is_refused_unread(request)) {
    content = as_bytes(request.header("Content-Length").value_or(""));
  }
  return 31 * crc32c(as_bytes(request.target)) + crc32c(content);
}

}  // namespace

HttpSource::HttpSource(HttpSourceOptions options)
    : options_(std::move(options)),
      // Without lines, a body is one message, which a producer cannot send in smaller requests.
      gate_(options_.server, options_.token_file, http_refusal_causes(),
            options_.producers_retry && options_.split_lines),
      expander_(options_.server, body_memory_, not_accepting(kStopping),
                [this](ServerRequest request, Respond respond) { submit(std::move(request), std::move(respond)); }) {
  keep_alive();
}

HttpSource::~HttpSource() {
  interrupt();
  expander_.stop();
  decline_rest(kStopping);
}

void HttpSource::keep_alive() {
  std::string listen_error;
  if (!server_) {
    auto started = HttpServer::start(
        options_.server,
        {.handle = [this](ServerRequest request, Respond respond) { submit(std::move(request), std::move(respond)); },
         .screen = [this](const ServerRequest& request, ServerClient& client) { return screen(request, client); },
         .responded =
             [this](int code) {
               ++(code < 300 ? responses_2xx_ : code < 500 ? responses_4xx_ : responses_5xx_);
             },
         .refused = [this](const ServerRefusal& refusal) { gate_.note(refusal); },
         .memory = body_memory_});
    if (started) {
      server_ = std::move(*started);
      listening_ = server_.get();
    } else {
      listen_error = started.error().text;
    }
  }
  gate_.refresh(std::move(listen_error));
}

std::optional<ServerResponse> HttpSource::screen(const ServerRequest& request, ServerClient& client) {
  // First, so that any other refusal is counted under the token's name.
  auto unauthenticated = authenticate(request, client.name);
  if (const auto origin = request.header("Origin"); origin && is_foreign(*origin, options_.server))
    return error_response(403, "foreign_origin", "web pages may not submit messages; send no Origin header");
  if (probe_response(options_, request)) return std::nullopt;
  if (auto refusal = method_refusal(options_, request)) return refusal;
  if (needs_length(request)) return length_required_response();
  if (unauthenticated && unauthenticated->status != 503) return unauthenticated;
  if (has_basic_login(request)) gate_.note_basic_login(client.address);
  if (!is_refused_unread(request)) return std::nullopt;  // submit() checks both again
  if (unauthenticated) return noted(*std::move(unauthenticated), retry_digest(request));
  const std::lock_guard lock(mutex_);
  return refusal_.empty() ? std::nullopt : std::optional(noted(not_accepting(refusal_), retry_digest(request)));
}

ServerResponse HttpSource::noted(ServerResponse response, std::uint32_t digest) {
  if (options_.producers_retry) return response;
  if (response.status == 503) {
    gate_.note_deferred(digest);
  } else if (response.status != 401) {
    gate_.note_accepted(digest);
  }
  return response;
}

std::optional<ServerResponse> HttpSource::authenticate(const ServerRequest& request, std::string& client) {
  if (options_.token_file.empty()) return std::nullopt;
  auto name = gate_.authenticate(offered_tokens(request, options_.token_parameter));
  if (!name) return not_accepting("holdfast cannot read its token file");
  client = std::move(*name).value_or("");
  if (!client.empty()) return std::nullopt;
  return token_challenge(options_.token_parameter);
}

void HttpSource::submit(ServerRequest request, Respond respond) {
  if (auto response = probe_response(options_, request)) {
    const std::lock_guard lock(mutex_);
    return respond(refusal_.empty() ? std::move(*response) : not_accepting(refusal_));
  }
  if (options_.split_lines && !request.body.empty() && has_encoded_body(request.headers)) {
    lone_requests_ = 0;  // the expander's thread cannot end serve_until()
    return expander_.add(std::move(request), std::move(respond));
  }
  const std::uint32_t digest = retry_digest(request);
  std::string client;
  // Again, because the token may have been revoked while the body was read.
  if (auto refusal = authenticate(request, client)) return respond(noted(std::move(*refusal), digest));
  if (options_.relay && !options_.token_file.empty())
    std::erase_if(request.headers, [this](const Header& header) { return has_listener_token(gate_, header); });
  auto parsed = Submission::parse(options_, std::move(request), client);
  auto* submission = std::get_if<Submission>(&parsed);
  if (submission == nullptr) return respond(std::get<ServerResponse>(std::move(parsed)));
  std::unique_lock lock(mutex_);
  if (!refusal_.empty()) return respond(noted(not_accepting(refusal_), digest));
  if (submission->has_carriage_return()) line_alert_until_ = Progress::now() + kLineAlertLasts;
  arrivals_.push_back({std::move(*submission), std::move(respond), digest});
  lock.unlock();
  arrived_.notify_one();
}

void HttpSource::serve_lone_producer(Nanoseconds wait) {
  HttpServer* const server = listening_;
  if (server == nullptr) return;
  if (lone_requests_ < kLoneRequests) return server->resume();
  const auto arrived = [this] {
    const std::lock_guard lock(mutex_);
    return arrivals_.size();
  };
  server->serve_until([&] { return arrived() > 0 || lone_requests_ == 0; }, std::min(wait, kLoneRequestGap));
  if (arrived() != 1) server->resume();
}

bool HttpSource::start_requests(std::size_t messages, Nanoseconds wait) {
  if (wait.count() > 0) serve_lone_producer(wait);
  std::unique_lock lock(mutex_);
  if (wait.count() > 0) {
    arrived_.wait_for(lock, wait, [this] { return interrupted_ || !arrivals_.empty(); });
    const Nanoseconds now = Progress::now();
    const bool is_soon = now - std::exchange(started_at_, now) < kLoneRequestGap;
    lone_requests_ = is_soon && arrivals_.size() == 1 ? lone_requests_ + 1 : 0;
  }
  std::size_t started = 0;
  for (; started < messages && !arrivals_.empty(); arrivals_.pop_front())
    started += started_.emplace_back(std::move(arrivals_.front())).submission.messages_left();
  return started > 0;
}

Result<std::vector<Incoming>> HttpSource::pull(std::size_t max, Nanoseconds wait) {
  std::vector<Incoming> batch;
  for (bool continues = false; continues || batch.size() < max;) {
    if (unfinished_ == first_started_ + started_.size()) {
      if (!start_requests(max - batch.size(), batch.empty() ? wait : Nanoseconds(0))) break;
      if (batch.empty()) batch.reserve(std::min(max, 2 * started_.size()));
    }
    Submission& submission = started_[static_cast<std::size_t>(unfinished_ - first_started_)].submission;
    std::string receipt = std::to_string(unfinished_) + ':' + std::to_string(submission.next_index());
    batch.push_back({.envelope = submission.next_message(origins_),
                     .receipt = std::move(receipt),
                     .wants_fate = true,
                     .stamped_at = submission.stamped_at()});
    if (submission.messages_left() == 0) ++unfinished_;
    continues = submission.continues_batch();
  }
  pulled_ += batch.size();
  return batch;
}

HttpSource::Request& HttpSource::request_of(const Incoming& message) {
  const std::uint64_t index = position_of(message).request - first_started_;
  CHECK(index < started_.size());
  return started_[static_cast<std::size_t>(index)];
}

Result<void> HttpSource::acknowledge(std::span<const Incoming> committed) {
  acknowledged_ += committed.size();
  for (const Incoming& one : committed) {
    Request& request = request_of(one);
    request.submission.note_verdict(position_of(one).index, one);
    respond_if_complete(request);
  }
  forget_answered();
  return {};
}

bool HttpSource::decline(std::span<const Incoming> messages, std::string_view why) {
  for (const Incoming& one : messages) {
    Request& request = request_of(one);
    if (request.submission.messages_left() > 0) ++unfinished_;
    request.submission.decline(not_accepting(why), 1);
    respond_if_complete(request);
  }
  forget_answered();
  return true;
}

void HttpSource::respond_if_complete(Request& request) {
  if (request.submission.is_complete())
    std::exchange(request.respond, {})(noted(request.submission.take_response(), request.digest));
}

void HttpSource::forget_answered() {
  for (; !started_.empty() && !started_.front().respond; ++first_started_) started_.pop_front();
}

void HttpSource::decline_rest(std::string_view why) {
  for (; unfinished_ < first_started_ + started_.size(); ++unfinished_) {
    Request& request = started_[static_cast<std::size_t>(unfinished_ - first_started_)];
    request.submission.decline(not_accepting(why), 0);
    respond_if_complete(request);
  }
  forget_answered();
}

void HttpSource::pause(bool paused) {
  if (paused) decline_rest(kFull);
  const std::lock_guard lock(mutex_);
  if (!interrupted_) refuse_requests(paused ? kFull : "");
}

void HttpSource::interrupt() {
  const std::lock_guard lock(mutex_);
  // The refusals of the stop itself are brief.
  if (!std::exchange(interrupted_, true)) gate_.give_up_retries();
  refuse_requests(kStopping);
  arrived_.notify_all();
}

void HttpSource::refuse_requests(std::string_view why) {
  refusal_ = why;
  if (why.empty()) return;
  for (const Request& request : arrivals_) request.respond(noted(not_accepting(why), request.digest));
  arrivals_.clear();
}

SourceStatus HttpSource::status() const {
  SourceStatus status;
  status.name = options_.name;
  status.pulled = pulled_;
  status.acknowledged = acknowledged_;
  status.counters = {
      {"responses_2xx", responses_2xx_}, {"responses_4xx", responses_4xx_}, {"responses_5xx", responses_5xx_}};
  const std::lock_guard lock(mutex_);
  if (Progress::now() < line_alert_until_) status.alerts.push_back(line_endings_alert());
  gate_.report(status);
  return status;
}

}  // namespace holdfast
