#include "forwarder/delivery/state/wait_cause.h"

namespace holdfast {

std::string WaitCause::located_detail() const {
  if (!relayed) return detail;
  std::string text = "at the gateway";
  if (!hub_target.empty()) text += (partly_delivered ? ", partly delivered; waiting for " : "'s target ") + hub_target;
  return text.append(": ").append(detail.empty() ? code_text(code) : detail);
}

WaitCauses causes_of(const Outcome& outcome, Nanoseconds now) {
  const char* code = *outcome.state != '\0' ? outcome.state : "refused";
  if (!outcome.relayed || outcome.hub_faults.empty())
    return {{code, outcome.detail, outcome.response, outcome.relayed, false, "", now}};
  WaitCauses causes;
  causes.reserve(outcome.hub_faults.size());
  for (const HubFault& fault : outcome.hub_faults) {
    // Among several targets, it is not known whose detail the outcome has.
    std::string detail = outcome.hub_faults.size() == 1 ? outcome.detail : "";
    if (!fault.response.empty()) detail = with_response(retry(fault.code), fault.response).detail;
    causes.push_back({fault.code, detail, fault.response, true, outcome.partly_delivered, fault.target, now});
  }
  return causes;
}

}  // namespace holdfast
