#include "forwarder/targets/http/oauth2_token.h"

#include <algorithm>
#include <utility>

#include "crypto/text.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/http_url.h"
#include "forwarder/clients/http/retry_after.h"
#include "forwarder/code.h"
#include "forwarder/encoding/hex_escape.h"

namespace holdfast {
namespace {

constexpr std::size_t kTokenResponseBytes = std::size_t{64} << 10U;  // no server takes a longer header
constexpr Nanoseconds kTokenInterruptPoll = std::chrono::milliseconds(100);
// A token is renewed a tenth of its lifetime early, at most this long, so that it is still valid on arrival.
constexpr Nanoseconds kTokenRenewalMargin = std::chrono::minutes(1);
// Otherwise a lifetime below the round trip would cost a token for each request.
constexpr Nanoseconds kShortestTokenUse = std::chrono::milliseconds(500);
constexpr Nanoseconds kRefusedTokenUse = std::chrono::hours(1);
constexpr Nanoseconds kFirstTokenPause = std::chrono::seconds(1);

bool refuses_client_login(const Result<HttpResponse>& response) {
  return response.ok() && (response->status == 400 || response->status == 401);
}

Outcome hold_of_token_status(int status) {
  if (status == 407) return hold_target("proxy_refused");
  if (status == 429) return hold_target("throttled");
  if (status == 408 || (status / 100 == 5 && status != 501 && status != 511)) return hold_target("server_error");
  if (status / 100 != 2) return hold_target("token_refused");
  return with_detail(hold_target("token_refused"), "the response has no usable bearer token; check the URL");
}

Result<std::optional<Outcome>> token_failure(const HttpResponse& response, std::string_view error) {
  const std::string where = "oauth2.token_url: ";
  std::optional<Outcome> hold = outcome_of_fault(response);
  if (!hold) {
    const bool is_malformed = response.fault == HttpFault::too_large || response.fault == HttpFault::malformed;
    if (!is_conclusive(response) && !is_malformed)
      return Error{ErrorKind::unavailable, where + http_fault_text(response.fault)};
    hold = with_http_status(hold_of_token_status(response.status), response, error);
    hold->retry_after = retry_after(response);
  }
  hold->detail = where + (hold->detail.empty() ? std::string(code_text(hold->state)) : hold->detail);
  hold->response = {};
  return hold;
}

}  // namespace

OAuth2Token::OAuth2Token(const HttpTargetOptions& target, const Clock& clock, const std::atomic<bool>& interrupted)
    : options_(target.oauth2),
      client_options_(target.client),
      clock_(clock),
      interrupted_(interrupted),
      secret_(options_.client_secret_file, SecretKind::password) {
  client_options_.https_only = !is_http_in_the_clear(options_.token_url);
  client_options_.response_bytes = kTokenResponseBytes;
}

Result<std::optional<Outcome>> OAuth2Token::refresh(const std::string& proxy_login) {
  const Nanoseconds asked_at = clock_.monotonic();
  if (!options_.is_set() || asked_at < renew_at_) return std::optional<Outcome>();
  const Result<std::string_view> secret = secret_.read();
  if (!secret.ok()) return std::optional(with_detail(hold_target("file_unusable"), secret_problem(secret.error())));

  // A client of its own, because the target's may have requests open.
  HttpClient client(client_options_);
  bool as_form = logs_in_by_form_;
  Result<HttpResponse> response = request_token(client, *secret, proxy_login, as_form);
  if (refuses_client_login(response)) {
    as_form = !as_form;
    Result<HttpResponse> second = request_token(client, *secret, proxy_login, as_form);
    // A server that objects to the scope has accepted the first login, and says so only there.
    if (!refuses_client_login(second) || parse_token_response(response->body).error != "invalid_scope")
      response = std::move(second);
  }
  if (!response.ok()) return response.error();
  TokenResponse parsed = parse_token_response(response->body);
  wipe_secret(response->body);
  if (response->status / 100 != 2 || response->fault != HttpFault::none || parsed.token.empty())
    return token_failure(*response, parsed.error);

  logs_in_by_form_ = as_form;
  wipe_secret(token_);
  token_ = std::move(parsed.token);
  if (replacement_ == serial_++ && replacement_ != 0) ++replacement_;
  fetched_at_ = asked_at;
  was_refused_ = false;
  if (serial_ == replacement_) pause_ = std::clamp(2 * pause_, kFirstTokenPause, kRefusedTokenUse);
  renew_if_refused_at_ = asked_at + std::clamp(parsed.lifetime.value_or(pause_), pause_, kRefusedTokenUse);
  renew_at_ = Nanoseconds::max();
  if (parsed.lifetime) {
    const Nanoseconds margin = std::min(*parsed.lifetime / 10, kTokenRenewalMargin);
    renew_at_ = std::max(asked_at + *parsed.lifetime - margin, clock_.monotonic() + kShortestTokenUse);
  }
  renew_if_accepted_at_ = renew_at_;
  return std::optional<Outcome>();
}

Result<HttpResponse> OAuth2Token::request_token(HttpClient& client, std::string_view secret,
                                                const std::string& proxy_login, bool as_form) const {
  HttpRequest request;
  request.method = "POST";
  request.url = options_.token_url;
  request.proxy_login = proxy_login;
  request.headers = {{"Content-Type", "application/x-www-form-urlencoded"}, {"Accept", "application/json"}};
  std::string form = "grant_type=client_credentials";
  if (!options_.scope.empty()) form += "&scope=" + escaped_component(options_.scope);
  if (!options_.audience.empty()) form += "&audience=" + escaped_component(options_.audience);
  const std::string id = escaped_component(options_.client_id);
  if (as_form) {
    form += "&client_id=" + id + "&client_secret=" + escaped_component(secret);
  } else {
    const std::string login = id + ':' + escaped_component(secret);  // encoded here too (RFC 6749, section 2.3.1)
    request.headers.push_back({"Authorization", "Basic " + to_base64(as_bytes(login))});
  }
  request.body = as_bytes(form);

  HttpResponse response;
  const auto keep = [&](std::size_t /*tag*/, HttpResponse ended) { response = std::move(ended); };
  HOLDFAST_TRY(client.begin(request));
  while (client.capacity().open > 0) {
    if (interrupted_) client.interrupt();
    HOLDFAST_TRY(client.advance(keep, kTokenInterruptPoll));
  }
  return response;
}

std::uint64_t OAuth2Token::authorize(HttpRequest& request) const {
  if (options_.is_set()) request.headers.push_back({"Authorization", "Bearer " + token_});
  return serial_;
}

bool OAuth2Token::note_response(std::uint64_t serial, int status) {
  if (!options_.is_set()) return false;
  if (serial != serial_) return status == 401;
  was_refused_ = was_refused_ || status == 401 || status == 403;
  if (serial == replacement_) {
    if (status == 401) {
      renew_at_ = renew_if_refused_at_;
      return false;
    }
    replacement_ = 0;
    pause_ = {};
    renew_at_ = renew_if_accepted_at_;
  }
  if (status == 403) renew_at_ = std::min(renew_at_, fetched_at_ + kRefusedTokenUse);
  if (status == 401) {
    renew_at_ = Nanoseconds::min();
    replacement_ = serial_ + 1;
  }
  return status == 401;
}

void OAuth2Token::discard_if_refused() {
  if (!was_refused_) return;
  renew_at_ = Nanoseconds::min();
  pause_ = {};
}

}  // namespace holdfast
