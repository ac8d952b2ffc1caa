// A gateway's page: what is wrong and what to do, then the targets, the fleet and the gateway itself. Pure.
#pragma once

#include <string>

#include "appliance/gateway/gateway.h"
#include "appliance/service/web/html.h"

namespace holdfast {

// `status` is from assess_gateway(), and `fleet` has all rows. The page is under 50 KiB, and has no status codes.
std::string gateway_page(const std::string& name, const GatewayStatus& status, const FleetView& fleet,
                         const GatewayDetails& details);

// What a gateway with a spool adds to a device's page.
Html custody_sections(const GatewayStatus& status, const FleetView& fleet, const GatewayDetails& details);

}  // namespace holdfast
