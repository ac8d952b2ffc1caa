// Decides whether a device is OK, waiting or in need of attention (rule D7). `status`, the status page, the metrics and
// the fleet report all show this result, so they cannot disagree. Pure.
#pragma once

#include <string_view>
#include <vector>

#include "appliance/service/status/appliance_status.h"

namespace holdfast {

// Of one source or target.
struct EndpointHealth {
  Health health = Health::ok;
  std::string_view word;     // for people: "flowing", "waiting", "needs attention", "paused"
  bool only_silent = false;  // a source that works, but receives nothing
};

struct Assessment {
  Health health = Health::ok;  // the worst of `alerts` and `waits`
  std::vector<Alert> alerts;
  // Targets that wait for an uplink or a stick. These are no alerts and have no code. One is `ok` if the operator
  // configured the wait, and `waiting` if records wait for a link that is down.
  std::vector<Alert> waits;
  std::vector<EndpointHealth> sources;  // in the order of ApplianceStatus::sources
  std::vector<EndpointHealth> targets;  // in the order of SpoolStatus::targets
};

Assessment assess(const ApplianceStatus& status);

// Whether the target waits for an uplink or a stick, which is no failure of the target.
bool waits_for_uplink(const ForwarderStatus& target);

}  // namespace holdfast
