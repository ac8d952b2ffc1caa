// The commented configuration files that `holdfast init` and `holdfast gateway init` write. Pure.
#pragma once

#include <string>

#include "appliance/setup/init_plan.h"

namespace holdfast {

// Contains no secret.
std::string initial_config(const InitPlan& plan);
std::string initial_gateway_config(const InitPlan& plan);

}  // namespace holdfast
