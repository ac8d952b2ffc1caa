#include "forwarder/targets/http/success_verdict.h"

#include <algorithm>

namespace holdfast {

// A success counts when all of it came.
Outcome outcome_of_success(const HttpResponse& response, const HttpExpect& expect) {
  if (response.fault == HttpFault::too_large) return retry("response_too_large");
  if (response.fault != HttpFault::none) return retry("response_cut");
  if (!is_expected(response, expect)) return hold_lane("unexpected_answer");
  const auto replayed = response.header("Idempotent-Replayed");
  return accepted(replayed == "true" ? OutcomeKind::duplicate : OutcomeKind::delivered);
}

std::optional<HttpResponse> usable_beginning(const HttpResponse& response, const HttpExpect& expect,
                                             const HttpRules& rules) {
  const auto has_status = [&](const HttpExpect& one) { return std::ranges::count(one.statuses, response.status) > 0; };
  // Without any of the body, it is the headers that were too large.
  if (response.fault != HttpFault::too_large || response.body.empty() || !has_status(expect)) return std::nullopt;
  HttpResponse beginning = response;
  beginning.fault = HttpFault::none;
  beginning.body.push_back('\0');  // stands for the rest, which only a pattern's final '*' can match
  const auto matches = [&](const HttpExpect& one) { return is_expected(beginning, one); };
  const auto may_match_rest = [&](const HttpExpect& one) { return has_status(one) && !one.body.empty(); };
  const bool is_confirmed =
      matches(expect) && (!expect.body.empty() || std::ranges::none_of(rules.reject, may_match_rest));
  if (!is_confirmed && std::ranges::none_of(rules.reject, matches)) return std::nullopt;
  return beginning;
}

}  // namespace holdfast
