#include "forwarder/targets/http/http_verdict.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/retry_after.h"
#include "forwarder/targets/http/success_verdict.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostWords = 1024;

Outcome outcome_of_refusal(const HttpResponse& response) {
  static const std::vector<StatusRule> kOverrides = {
      {{400, 422}, rejected(Reason::rejected)},
      {{404, 405, 410, 415}, hold_target("no_endpoint")},
      {{409}, retry("in_progress")},
      {{425}, retry("too_early")},
      {{431}, rejected(Reason::oversize)},
      {{503}, retry("server_error")},
  };
  Outcome outcome = outcome_of_status(response.status, kOverrides, "unknown_status");
  if (outcome.kind == OutcomeKind::retry || outcome.kind == OutcomeKind::hold_lane)
    outcome.retry_after = retry_after(response);
  return outcome;
}

// InfluxDB reports these refusals only as text. Empty for any other body.
std::string advice_for_label(std::string_view body) {
  constexpr std::size_t kLongestName = 64;
  const auto advice = [&](std::string_view error, std::string_view before_name, const char* form) {
    const std::size_t at = body.find(error), name_at = at == std::string_view::npos ? at : body.find(before_name, at);
    if (name_at == std::string_view::npos) return std::string();
    std::string_view name = body.substr(name_at + before_name.size(), kLongestName);
    name.remove_prefix(std::min(name.size(), name.find_first_not_of("\\\"'")));
    name = name.substr(0, name.find_first_of("\\\"'"));
    return fmt::format(R"(if holdfast adds the tag {0}, set point.labels = {{ "{0}" = "{1}" }} on the target. )", name,
                       form);
  };
  if (body.find("expected iox::column_type::tag") != std::string_view::npos)
    return advice("invalid column type", " for column ", "tag");
  if (body.find("got iox::column_type::tag") != std::string_view::npos)
    return advice("invalid column type", " for column ", "renamed");
  return advice("max-values-per-tag limit exceeded", " tag=", "field");
}

}  // namespace

std::string words_of_response(const HttpResponse& response) {
  const std::string_view body = trim_ends(response.body, kWhiteSpace);
  if (!body.empty()) return std::string(body.substr(0, kMostWords));
  return std::string(response.header("WWW-Authenticate").value_or("").substr(0, kMostWords));
}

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
  Outcome outcome =
      named || response.status / 100 == 2 ? outcome_of_success(response, expect) : outcome_of_refusal(response);
  if (!is_accepted(outcome)) outcome.words = words_of_response(response);
  if (outcome.kind == OutcomeKind::rejected) outcome.words.insert(0, advice_for_label(outcome.words));
  return outcome;
}

std::optional<Outcome> outcome_of_rules(const HttpResponse& response, const HttpRules& rules) {
  if (response.fault != HttpFault::none) return std::nullopt;
  for (const bool status_only : {false, true}) {
    const auto matches = [&](const HttpExpect& rule) {
      return (rule.header.empty() && rule.body.empty()) == status_only && is_expected(response, rule);
    };
    if (std::ranges::any_of(rules.reject, matches)) return rejected(Reason::rejected, words_of_response(response));
    // A refusal that asks for another attempt does not confirm that the record is stored.
    const bool try_again = response.status >= 400 && response.header("Retry-After");
    if (!try_again && std::ranges::any_of(rules.duplicate, matches)) return accepted(OutcomeKind::duplicate);
  }
  return std::nullopt;
}

}  // namespace holdfast
