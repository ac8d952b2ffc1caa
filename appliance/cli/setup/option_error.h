// Reports an error in a generated configuration as one in the option that it came from. Pure.
#pragma once

#include "appliance/cli/setup/init_plan.h"
#include "forwarder/settings/config_finding.h"

namespace holdfast {

Error option_error(const InitPlan& plan, const Finding& finding);

}  // namespace holdfast
