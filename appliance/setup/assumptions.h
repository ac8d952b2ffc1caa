// The closing list of a set-up command: what it has assumed, and the option that changes each assumption. Pure.
#pragma once

#include <string>

#include "appliance/setup/init_plan.h"

namespace holdfast {

// The parts of a plan that the command has written.
struct WrittenParts {
  bool sources = false;
  bool target = false;
  bool spool = false;
};

// A heading and at most five lines, those that can spoil data first. Empty if nothing was assumed.
std::string assumptions_text(const InitPlan& plan, WrittenParts written);

}  // namespace holdfast
