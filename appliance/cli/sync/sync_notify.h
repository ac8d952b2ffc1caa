// The notifications at the end of `holdfast sync`, while the link is still up.
#pragma once

#include <stop_token>

#include "appliance/cli/sync/sync_backend.h"

namespace holdfast {

// Waits until one attempt at a message and a heartbeat has ended, or a stop is requested. It cannot fail (N4).
void notify_after_sync(SyncBackend& backend, bool has_succeeded, const std::stop_token& stop);
// The same after a sync that has needed no spool. It creates one if it can, for the state of the notifier and uplinks.
void notify_without_spool(const CommandConfig& loaded, const std::string& key_file, bool has_succeeded);

}  // namespace holdfast
