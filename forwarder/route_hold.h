// A hold or retry by a gateway's target that only some routes use. It says nothing against the records of other
// subjects, which may go to other targets (D3).
//
// The mark is the fixed beginning of the detail. It is part of the receipt format (bundle/FORMAT.md) and must not be
// reworded. Pure.
#pragma once

#include <string>
#include <string_view>

#include "forwarder/outcome.h"

namespace holdfast {

// The target's name follows, and then perhaps a colon and an explanation.
inline constexpr std::string_view kGatewayTargetMark = "at the gateway's target ";

inline bool names_gateway_target(const Outcome& outcome) {
  return outcome.detail.starts_with(kGatewayTargetMark);
}

inline void name_gateway_target(Outcome& outcome, const std::string& target) {
  if (names_gateway_target(outcome)) return;
  outcome.detail.insert(0, std::string(kGatewayTargetMark) + target + (outcome.detail.empty() ? "" : ": "));
}

inline void make_route_hold(Outcome& outcome, const std::string& target) {
  outcome.kind = OutcomeKind::hold_lane;
  name_gateway_target(outcome, target);
}

inline bool is_route_hold(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::hold_lane && names_gateway_target(outcome);
}

}  // namespace holdfast
