// The views of a gateway with a spool are a device's, plus every field and metric of a stateless one (rule C10).
#pragma once

#include <map>
#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/gateway/gateway.h"
#include "appliance/service/status/appliance_status.h"

namespace holdfast {

// Takes the targets, the alerts and the readiness from the service. Pure.
GatewayStatus with_custody(GatewayStatus gateway, const ApplianceStatus& service);

// Adds the fields that the service's `answer` to `status` lacks. `gateway` is from with_custody(). Pure.
void add_gateway_fields(const GatewayStatus& gateway, std::uint64_t pending_claims, Json& answer);

// Names a target that is offered records and accepts none for 30 seconds, without waiting for its timeout. A device
// cannot do that, because its link may be this slow. Threads: one at a time.
class SilentTargets {
 public:
  // Only for targets without another alert about their delivery. Call it every few seconds.
  void add_alerts(const ApplianceStatus& status, std::vector<Alert>& alerts);

 private:
  std::map<std::string, Nanoseconds> since_;
};

}  // namespace holdfast
