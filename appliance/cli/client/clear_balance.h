// `holdfast alert clear` at a gateway: it ends the losses in the fleet view. The gateway need not be running.
#pragma once

#include <string>

#include "appliance/base/json.h"
#include "appliance/config/gateway_config.h"

namespace holdfast {

// Whether the fleet view raises the alert with this code.
bool is_balance_alert(std::string_view code);

// `code` and `site` may be empty, for all. Returns the alerts that have ended, as `status --json` lists them.
// `invalid`: no device has that site. `unavailable`: the fleet's store cannot be read or written.
Result<Json::List> clear_balance(const GatewayConfig& config, std::string_view code, const std::string& site);

}  // namespace holdfast
