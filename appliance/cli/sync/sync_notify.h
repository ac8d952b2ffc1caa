// The notifications at the end of `holdfast sync`, while the link is still up.
#pragma once

#include <stop_token>

#include "appliance/cli/sync/sync_backend.h"

namespace holdfast {

// Waits until one attempt at a message and a heartbeat has ended, or a stop is requested. It cannot fail (N4).
void notify_after_sync(SyncBackend& backend, bool has_succeeded, const std::stop_token& stop);

}  // namespace holdfast
