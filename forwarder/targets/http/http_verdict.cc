#include "forwarder/targets/http/http_verdict.h"

#include <algorithm>

#include "forwarder/clients/http/retry_after.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostWords = 1024;

std::string words_of(const HttpResponse& response) {
  return response.body.substr(0, kMostWords);
}

// A success counts when all of it came.
Outcome outcome_of_success(const HttpResponse& response, const HttpExpect& expect) {
  if (response.fault == HttpFault::too_large) return retry("response_too_large");
  if (response.fault != HttpFault::none) return retry("response_cut");
  if (!is_expected(response, expect)) return hold_lane("unexpected_answer");
  const auto replayed = response.header("Idempotent-Replayed");
  return accepted(replayed == "true" ? OutcomeKind::duplicate : OutcomeKind::delivered);
}

Outcome outcome_of_refusal(const HttpResponse& response) {
  switch (response.status) {
    case 400:
    case 422:
      return rejected(Reason::rejected, words_of(response));
    case 413:
    case 431:
      return rejected(Reason::oversize, words_of(response));
    case 401:
      return hold_target("credentials_refused");
    case 403:  // of this record, perhaps: a filter before the server looks into bodies
      return hold_lane("forbidden");
    case 404:
    case 405:
    case 410:
    case 415:
      return hold_target("no_endpoint");
    case 407:
      return hold_target("proxy_refused");
    case 408:
      return retry("request_timeout", retry_after(response));
    case 409:
      return retry("in_progress", retry_after(response));
    case 425:
      return retry("too_early", retry_after(response));
    case 429:
      return retry("throttled", retry_after(response));
    default:
      return hold_lane("unknown_status", retry_after(response));
  }
}

}  // namespace

bool matches_wildcard(std::string_view pattern, std::string_view text) {
  std::size_t p = 0, t = 0, star = std::string_view::npos, after_star = 0;
  while (t < text.size()) {
    if (p < pattern.size() && pattern[p] == '*') {
      star = p++;
      after_star = t;
    } else if (p < pattern.size() && pattern[p] == text[t]) {
      ++p;
      ++t;
    } else if (star != std::string_view::npos) {  // the last star takes one byte more
      p = star + 1;
      t = ++after_star;
    } else {
      return false;
    }
  }
  while (p < pattern.size() && pattern[p] == '*') ++p;
  return p == pattern.size();
}

bool is_expected(const HttpResponse& response, const HttpExpect& expect) {
  if (std::ranges::find(expect.statuses, response.status) == expect.statuses.end()) return false;
  if (!expect.header.empty()) {
    const auto value = response.header(expect.header);
    if (!value) return false;
    if (!expect.header_value.empty() && !matches_wildcard(expect.header_value, *value)) return false;
  }
  return expect.body.empty() || matches_wildcard(expect.body, response.body);
}

Outcome outcome_of_response(const HttpResponse& response, const HttpExpect& expect) {
  const bool named = std::ranges::find(expect.statuses, response.status) != expect.statuses.end();
  if (named || response.status / 100 == 2) return outcome_of_success(response, expect);
  if (response.status / 100 == 3) return hold_target("redirected");
  if (response.status / 100 == 5) return retry("server_error", retry_after(response));
  return outcome_of_refusal(response);
}

std::optional<Outcome> outcome_of_rules(const HttpResponse& response, const HttpRules& rules) {
  if (response.fault != HttpFault::none) return std::nullopt;
  for (const bool status_only : {false, true}) {
    const auto matches = [&](const HttpExpect& rule) {
      return (rule.header.empty() && rule.body.empty()) == status_only && is_expected(response, rule);
    };
    if (std::ranges::any_of(rules.reject, matches)) return rejected(Reason::rejected, words_of(response));
    // A refusal that asks for another attempt does not confirm that the record is stored.
    const bool try_again = response.status >= 400 && response.header("Retry-After");
    if (!try_again && std::ranges::any_of(rules.duplicate, matches)) return accepted(OutcomeKind::duplicate);
  }
  return std::nullopt;
}

bool asks_for_less(const HttpResponse& response) {
  return response.status == 429 || (response.status == 503 && retry_after(response).has_value());
}

}  // namespace holdfast
