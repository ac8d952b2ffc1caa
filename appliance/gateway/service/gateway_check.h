// `holdfast check` for a gateway: whether the files that its configuration names can be used. Changes nothing.
#pragma once

#include "appliance/service/config/gateway_config.h"

namespace holdfast {

// Returns the number of enrolled keys. A bad line of the devices file is a warning, because the gateway skips it.
std::size_t check_gateway_environment(const GatewayConfig& config, Findings& findings);

// An error if the file has no [spool], but the directory of one is still there (C11).
std::optional<Finding> abandoned_custody(const GatewayConfig& config);
// Adds the errors that keep a valid file from running as a service.
void check_gateway_can_start(LoadedGatewayConfig& loaded);

}  // namespace holdfast
