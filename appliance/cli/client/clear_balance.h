// `holdfast alert clear` at a gateway: it ends the losses in the fleet view. The gateway need not be running.
#pragma once

#include <span>
#include <string>

#include "appliance/base/json.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

// Whether the fleet view raises the alert with this code.
bool is_balance_alert(std::string_view code);

// `code` and `site` may be empty, for all. Returns the alerts that have ended, as `status --json` lists them.
// `invalid`: no device has that site. `unavailable`: the fleet's store cannot be read or written.
Result<Json::List> clear_balance(const GatewayConfig& config, std::string_view code, const std::string& site);

// For `gateway remove`: notes which of these keys have just reported an empty spool, so that the devices that replace
// them raise no `spool_replaced`. If the store cannot be written, they do. `now` is since 1970.
void note_retired(const GatewayConfig& config, std::span<const FleetRow> rows, Nanoseconds now);

}  // namespace holdfast
