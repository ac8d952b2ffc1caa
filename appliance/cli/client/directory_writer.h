// For commands that write to a target's directory themselves.
#pragma once

#include <string>

#include "appliance/service/config/config.h"

namespace holdfast {

// Root switches to the user who writes to a target's directory: the spool's owner if root shares it with that user's
// group, otherwise as for `carry unload`. Subdirectories that root made would lock the service out.
Result<void> become_writer_of(const std::string& directory, const Config& config);

}  // namespace holdfast
