#include "forwarder/outcome.h"

#include <algorithm>

namespace holdfast {

std::string TargetResponse::text() const {
  if (http_status == 0) return error;
  return "HTTP " + std::to_string(http_status) + (error.empty() ? "" : " ") + error;
}

Outcome with_response(Outcome outcome, TargetResponse response, std::string_view joint) {
  const bool by_code = outcome.detail.empty();
  const std::string_view text = *outcome.state == '\0' ? "" : explanation(outcome);
  outcome.detail = text.empty() ? response.text() : response.text().append(joint).append(text);
  outcome.response = by_code ? std::move(response) : TargetResponse();
  return outcome;
}

Outcome at_hub_target(Outcome outcome, const std::string& target, FailureScope scope) {
  outcome.hub_faults = {{target, outcome.state, outcome.response}};
  if (scope != FailureScope::unknown) outcome.scope = scope;
  return outcome;
}

void add_hub_faults(Outcome& outcome, const Outcome& other) {
  for (const HubFault& fault : other.hub_faults) {
    const auto at = std::ranges::lower_bound(outcome.hub_faults, fault.target, {}, &HubFault::target);
    if (at == outcome.hub_faults.end() || at->target != fault.target) outcome.hub_faults.insert(at, fault);
  }
}

}  // namespace holdfast
