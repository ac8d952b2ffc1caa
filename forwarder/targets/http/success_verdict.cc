#include "forwarder/targets/http/success_verdict.h"

namespace holdfast {

// A success counts when all of it came.
Outcome outcome_of_success(const HttpResponse& response, const HttpExpect& expect) {
  if (response.fault == HttpFault::too_large) return retry("response_too_large");
  if (response.fault != HttpFault::none) return retry("response_cut");
  if (!is_expected(response, expect)) return hold_lane("unexpected_answer");
  const auto replayed = response.header("Idempotent-Replayed");
  return accepted(replayed == "true" ? OutcomeKind::duplicate : OutcomeKind::delivered);
}

}  // namespace holdfast
