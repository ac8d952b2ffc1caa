// How `holdfast sync` keeps out a second sync, and learns that a starting service needs the spool. Both are flock(2)
// locks on existing directories, so they create no file and end with their process.
#pragma once

#include "appliance/service/config/config.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

// Held for a whole sync. `unavailable`: another sync has it. The descriptor is invalid if the state directory cannot be
// opened.
Result<Descriptor> lock_for_sync(const Config& config);
bool sync_is_running(const Config& config);

// Held by a service while it waits for the spool.
Descriptor request_spool(const Config& config);
bool spool_is_requested(const Config& config);

}  // namespace holdfast
