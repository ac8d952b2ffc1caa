// The closing list of a set-up command: what it has assumed, and the option that changes each assumption. Pure.
#pragma once

#include <string>

#include "appliance/cli/setup/init_plan.h"

namespace holdfast {

// Only what can give readings a wrong time or series. Empty if there is nothing of that kind.
std::string assumptions_text(const InitPlan& plan, WrittenParts written);

}  // namespace holdfast
