// `holdfast status --watch`. It never opens the spool, so the service can be stopped and started meanwhile.
#pragma once

#include <string>

#include "appliance/cli/client/verbs.h"

namespace holdfast {

// Runs until it is interrupted, and then exits with 0. On a terminal each report replaces the previous one; elsewhere
// they follow each other, with --json one per line. Returns only if it cannot start or continue.
int watch_status(const CommonOptions& options, const std::string& interval);

}  // namespace holdfast
