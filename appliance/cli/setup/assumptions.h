// The closing list of a set-up command: what it has assumed, and the option that changes each assumption. Pure.
#pragma once

#include <string>

#include "appliance/cli/setup/init_plan.h"

namespace holdfast {

// A heading and at most five lines, those that can spoil data first. Empty if nothing was assumed.
std::string assumptions_text(const InitPlan& plan, WrittenParts written);

}  // namespace holdfast
