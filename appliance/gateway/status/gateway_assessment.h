// The one list of a gateway's present faults. `status`, the log, the page and the metrics only display it. Pure.
#pragma once

#include "appliance/gateway/gateway.h"

namespace holdfast {

inline constexpr const char* kKeptUntilStored = "devices keep their records until the gateway has stored them";

// Completes `status.alerts` with those of the targets and the fleet, and puts the worst first. `fleet` has all rows.
// An alert is on hold if it keeps records on their devices.
GatewayStatus assess_gateway(GatewayStatus status, const FleetView& fleet);

// The code of the worst failure of the target, as a whole or for some subjects; empty if there is none.
const char* worst_code(const RelayTargetStatus& target);
Health relay_health(const RelayTargetStatus& target);

}  // namespace holdfast
