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

}  // namespace

std::string words_of_response(const HttpResponse& response) {
  const std::string_view body = trim_ends(response.body, kWhiteSpace);
  if (!body.empty()) return std::string(body.substr(0, kMostWords));
  return std::string(response.header("WWW-Authenticate").value_or("").substr(0, kMostWords));
}

// InfluxDB reports these causes only as text. The detail must not quote it, so it names no tag but holdfast's own.
void advise_on_refused_tag(Outcome& outcome) {
  const auto has = [&](std::string_view text) { return outcome.words.find(text) != std::string::npos; };
  const char* const form = has("max-values-per-tag")                ? "field"
                           : has("expected iox::column_type::tag") ? "tag"
                           : has("got iox::column_type::tag")      ? "renamed"
                                                                   : nullptr;
  if (outcome.kind != OutcomeKind::rejected || form == nullptr) return;
  const std::string advice = fmt::format(
      R"(if the refused name is a label from a file or a query, set point.labels.{} = "{}" on the target)",
      has(R"(tag=\"file\")") ? "file" : "NAME", form);
  outcome.detail += "; " + advice;
  outcome.words.insert(0, advice + ". ");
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
