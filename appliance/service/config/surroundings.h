// Whether this machine can give what the configuration asks for: the key, the files it names, room on the disk. Looks
// only, changes nothing.
#pragma once

#include "appliance/service/config/config.h"
#include "forwarder/settings/config_finding.h"

namespace holdfast {

// An error is what `holdfast run` would refuse; a warning what may still come, or cannot be seen by this user.
void check_surroundings(const Config& config, Findings& findings);
// The part about the spool's key: it can be read, and it opens the spool if there is one.
void check_key(const Config& config, Findings& findings);

}  // namespace holdfast
