// The work of `holdfast carry unload`: passes a stick's bundles to a sink (unload_sink.h) and writes receipts.
// A file is removed only when every record in it has a final outcome and its receipts were read back from the stick.
// It also takes the stick's parts (stick_parts.h), health reports and enrolment claims.
#pragma once

#include <string>

#include "appliance/gateway/unload/unload_sink.h"
#include "appliance/service/carry/carry_report.h"

namespace holdfast {

// Called once if the gateway has a spool and the stick is usable, before any thread is started.
using OpenHubSpool = std::function<Result<StoreUnloaded>()>;

// A target that hangs is left behind, so the process must end without running destructors. `user` is that of the
// gateway, or empty (carry_user.h).
CarryReport unload_stick(const std::string& directory, const GatewayConfig& config, const std::string& user,
                         const OpenHubSpool& open_spool, const CarryProgress& progress);

}  // namespace holdfast
