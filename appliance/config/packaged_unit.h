// Lets `holdfast check` warn of directories that the service will refuse. A shell sees the host's /tmp, not the unit's,
// so this is a prediction from the units in systemd/, and a drop-in can make it wrong.
#pragma once

#include <string>

#include "forwarder/settings/config_finding.h"

namespace holdfast {

// Warns only if the file is meant for a unit: it is in /etc/holdfast, or takes its key from a systemd credential.
void check_against_packaged_unit(const std::string& config_file, Findings& findings);

}  // namespace holdfast
