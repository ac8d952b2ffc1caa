// A gateway's answer to `status`. Fields that a device has too have the same names and meaning. Pure.
#pragma once

#include <string>

#include "appliance/base/json.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "appliance/gateway/gateway.h"

namespace holdfast {

// `status` is from assess_gateway().
Json gateway_status_answer(const GatewayStatus& status, const std::string& name, std::uint64_t pending_claims = 0,
                           const FleetView& fleet = {});

}  // namespace holdfast
