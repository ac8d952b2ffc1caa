// Joins the relay's view of its targets with the fleet view: who waits for which target, and with how much. Pure.
#pragma once

#include <span>

#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/transport/sink_status.h"

namespace holdfast {

// Whether it has delayed receipts for a minute, or for so long that devices are told to retry.
bool delays_receipts(const RelayTargetStatus& target);
// Whether it has failed for a minute.
bool keeps_failing(const RelayTargetStatus& target);

// `fleet` has all rows, and outlives the result.
AwaitedTargets awaited_targets(std::span<const RelayTargetStatus> targets, const FleetView& fleet);
// A lower limit, because devices do not upload all their records to a failing target.
std::uint64_t lacking_records(const RelayTargetStatus& target, const FleetView& fleet);

}  // namespace holdfast
