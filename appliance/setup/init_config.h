// The commented configuration file that `holdfast init` writes. Pure.
#pragma once

#include <string>

#include "appliance/setup/init_plan.h"

namespace holdfast {

// Contains no secret.
std::string initial_config(const InitPlan& plan);

}  // namespace holdfast
