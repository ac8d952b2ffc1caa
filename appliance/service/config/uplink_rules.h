// Checks each [[uplink]] against the targets and against this device.
#pragma once

#include "appliance/service/config/config.h"
#include "forwarder/settings/config_finding.h"

namespace holdfast {

// Targets must list existing uplinks, once each. Warns about an uplink that no target lists. Pure.
void check_uplink_use(const Config& config, Findings& findings);

// Warns about each interface that does not exist now, and about each target on another host that would bypass a budget
// or hours because it has no `uplinks`. Only for a configuration without errors. Does not connect.
void check_uplink_environment(const Config& config, Findings& findings);

}  // namespace holdfast
