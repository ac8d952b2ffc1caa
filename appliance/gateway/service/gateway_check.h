// `holdfast check` for a gateway: whether the files that its configuration names can be used. Changes nothing.
#pragma once

#include "appliance/config/gateway_config.h"

namespace holdfast {

// Returns the number of enrolled keys. A bad line of the devices file is a warning, because the gateway skips it.
std::size_t check_gateway_environment(const GatewayConfig& config, Findings& findings);

}  // namespace holdfast
