// The warnings that targets have saved, for commands that cannot ask a running target.
#pragma once

#include <vector>

#include "appliance/base/alert.h"
#include "appliance/service/config/config.h"

namespace holdfast {

// Reads the state directory, and changes nothing.
std::vector<Alert> saved_target_alerts(const Config& config);

}  // namespace holdfast
