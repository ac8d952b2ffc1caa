// What a configuration must be beyond its syntax: values that agree with each other. Pure.
#pragma once

#include "appliance/service/config/config.h"
#include "forwarder/settings/config_finding.h"

namespace holdfast {

// Rules between values. Names and routes are errors; what would surprise is a warning: routes that nothing reaches,
// subjects that no route takes.
void check_rules(const Config& config, Findings& findings);
// Those of them that concern only targets and routes.
void check_gateway_rules(const Config& config, Findings& findings);

}  // namespace holdfast
