#include "forwarder/clients/http/http_outcome.h"

#include "forwarder/clients/http/retry_after.h"
#include "forwarder/code.h"

namespace holdfast {
namespace {

// Not if it lacks CONNECT or its HTTP version, or is a captive portal.
bool proxy_cannot_reach_server(int status) {
  return status / 100 == 5 && status != 501 && status != 505 && status != 511;
}

}  // namespace

Outcome outcome_of_status(int status, const std::vector<StatusRule>& overrides, const char* unknown) {
  static const std::vector<StatusRule> kDefaults = {
      {{401}, hold_target("credentials_refused")},
      {{403}, hold_lane("forbidden")},  // a filter in front of the server may mean this record alone
      {{407}, hold_target("proxy_refused")},
      {{408}, retry("request_timeout")},
      {{413}, rejected(Reason::oversize)},
      {{429, 503}, retry("throttled")},
  };
  for (const auto* rules : {&overrides, &kDefaults}) {
    for (const StatusRule& rule : *rules) {
      if (std::ranges::count(rule.statuses, status) > 0) return rule.outcome;
    }
  }
  if (status / 100 == 3) return hold_target("redirected");
  return status / 100 == 5 ? retry("server_error") : hold_lane(unknown);
}

Outcome with_http_status(Outcome outcome, int status, std::string_view error_code) {
  const bool is_rejection = outcome.kind == OutcomeKind::rejected;
  if ((*outcome.state == '\0' && !is_rejection) || status == 0) return outcome;
  return with_response(std::move(outcome), {status, std::string(error_code)});
}

Outcome with_http_status(Outcome outcome, const HttpResponse& response, std::string_view error_code) {
  outcome = with_http_status(std::move(outcome), response.status, error_code);
  if (response.status == 400 && response.over_tls && error_code.empty() && !is_accepted(outcome)) {
    outcome.detail += "; if the server requires a client certificate, check tls_cert";
    outcome.response = {};
  }
  return outcome;
}

Outcome apply_retry_after(Outcome outcome, const HttpResponse& response) {
  const bool about_record = response.status == 409 || response.status == 423 || response.status == 425;
  if (*outcome.state == '\0' || about_record) return outcome;
  const auto wait = retry_after(response);
  if (!wait) return outcome;
  if (outcome.kind != OutcomeKind::hold_target) {
    std::string words = std::move(outcome.words);
    outcome = hold_target("throttled");
    outcome.words = std::move(words);
  }
  outcome.retry_after = wait;
  return outcome;
}

std::optional<Outcome> outcome_of_fault(const HttpResponse& response) {
  switch (response.fault) {
    case HttpFault::refused:
      return hold_target("not_sendable");
    case HttpFault::proxy:
      if (proxy_cannot_reach_server(response.proxy_status))
        return with_http_status(with_detail(hold_target("unreachable"),
                                            "the proxy cannot reach the server; check the address and the server"),
                                response.proxy_status);
      return with_http_status(hold_target("proxy_refused"), response.proxy_status);
    case HttpFault::certificate:
      return with_detail(hold_target(kCertificateRefused), certificate_fault_text(response.certificate));
    case HttpFault::own_identity:
      return hold_target("credentials_refused");
    case HttpFault::file_unusable:
      return hold_target("file_unusable");
    default:
      return std::nullopt;
  }
}

Result<void> contact_http_server(HttpClient& client, std::string url, std::string proxy_login) {
  HttpRequest request;
  request.url = std::move(url);
  request.proxy_login = std::move(proxy_login);
  request.connect_only = true;
  const auto response = client.exchange(std::move(request));
  return response.ok() ? result_of_contact(*response) : response.error();
}

Result<void> result_of_contact(const HttpResponse& response) {
  if (response.fault == HttpFault::none) return {};
  const auto hold = outcome_of_fault(response);
  if (!hold) return Error{ErrorKind::unavailable, http_fault_text(response.fault)};
  return coded_error(ErrorKind::unavailable, hold->state, explanation(*hold));
}

}  // namespace holdfast
