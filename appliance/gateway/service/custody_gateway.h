// A gateway with [spool], as an extension of the ordinary service (appliance/gateway/custody/RULES.md).
#pragma once

#include <memory>

#include "appliance/service/service_extension.h"

namespace holdfast {

// For load_service_config(). Call init_crypto() first.
std::unique_ptr<ServiceExtension> make_custody_gateway();

}  // namespace holdfast
