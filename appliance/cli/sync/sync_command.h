// What other commands use of `holdfast sync`.
#pragma once

#include <functional>

#include "appliance/cli/client/session.h"

namespace holdfast {

// Is given the result so far (sync_tracker.h).
using SyncGivesUp = std::function<bool(const Json& result)>;

// As `sync --spool-only`, but prints no result.
Result<Json> sync_spool(const CommandConfig& loaded, const CommonOptions& common, SyncGivesUp gives_up);

}  // namespace holdfast
