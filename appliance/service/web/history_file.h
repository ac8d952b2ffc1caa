// Keeps the backlog's history across restarts. The file is one block, overwritten in place and never synced, so it
// costs the flash little and can still be written on a full disk. A torn or missing file only empties the chart.
#pragma once

#include <string>

#include "appliance/service/web/backlog_history.h"
#include "spool/base/result.h"

namespace holdfast {

// Empty if the file is missing or damaged.
BacklogHistory load_history(const std::string& path);
Result<void> save_history(const std::string& path, const BacklogHistory& history);

}  // namespace holdfast
