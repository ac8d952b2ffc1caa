// The one list of a gateway's present faults. `status`, the log, the page and the metrics only display it. Pure.
#pragma once

#include <span>

#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/gateway.h"
#include "appliance/gateway/transport/sink_status.h"

namespace holdfast {

inline constexpr const char* kKeptUntilStored = "devices keep their records until the gateway has stored them";

// These join the relay's view of its targets with the fleet view: who waits for which target, and with how much.

// Whether it has delayed receipts for a minute, or for so long that devices are told to retry.
bool delays_receipts(const RelayTargetStatus& target);

// `fleet` has all rows, and outlives the result.
AwaitedTargets awaited_targets(std::span<const RelayTargetStatus> targets, const FleetView& fleet);
// A lower limit, because devices do not upload all their records to a failing target.
std::uint64_t lacking_records(const RelayTargetStatus& target, const FleetView& fleet);

// Completes `status.alerts` with those of the targets and the fleet, and puts the worst first. `fleet` has all rows.
// An alert is on hold if it keeps records on their devices.
GatewayStatus assess_gateway(GatewayStatus status, const FleetView& fleet);

// The code of the worst failure of the target, as a whole or for some subjects; empty if there is none.
const char* worst_code(const RelayTargetStatus& target);
Health relay_health(const RelayTargetStatus& target);

}  // namespace holdfast
