// Fits the spool's limits to the file system of state_dir, and reports those that it cannot meet. Only looks.
#pragma once

#include <optional>
#include <string>

#include "appliance/service/config/config.h"
#include "forwarder/settings/config_finding.h"
#include "spool/sizing.h"

namespace holdfast {

ExplicitLimits explicit_limits(const Config& config);

// Scales the limits that the file does not set. Does nothing if this user cannot see the file system.
void fit_limits_to_disk(Config& config);

// Only warns, because a spool whose limits cannot be met must still start and deliver its records.
void check_disk_limits(const Config& config, Findings& findings);

// Advice on a mount option that would spare the spool's disk, as a sentence without its full stop.
std::optional<std::string> mount_note(const Config& config);

}  // namespace holdfast
