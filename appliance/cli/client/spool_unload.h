// `holdfast carry unload` at a gateway with a spool (rule C9). The running service stores the records. Without one,
// this process does, and then delivers them like `sync`. It is implemented in sync/.
#pragma once

#include <functional>
#include <string>

#include "appliance/cli/client/verbs.h"
#include "appliance/gateway/unload/stick_unloader.h"

namespace holdfast {

// Calls `unload`. Returns the fields `running`, `waiting` and `quarantined_records`, or null if the spool was not
// reached. `user` owns a new spool, if it is not empty. Call it once, and end the process without running destructors.
Result<Json> unload_into_spool(const GatewayConfig& config, const CommonOptions& options, const std::string& user,
                               const std::function<void(const OpenHubSpool&)>& unload);
std::string left_in_spool_text(const Json& left);

}  // namespace holdfast
