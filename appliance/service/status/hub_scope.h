// Which of a device's records are meant for the hub behind a gateway target (B11 in
// appliance/gateway/balance/RULES.md). The hub's own messages are not: the outbox reports those that fail or expire
// (M11 in appliance/gateway/outbox/RULES.md).
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "spool/spool.h"

namespace holdfast {

// Whatever the configuration no longer has is not listed as local, and so counts for the hub.
struct HubScope {
  std::vector<std::string> siblings{};  // other gateway targets that take records of their own to the same hub
  std::set<std::string> local_targets{}, local_sources{};  // nothing of these goes to the hub
  std::set<RouteNumber> local_routes{};
};

// The hub's share of the spool's counts, all of one moment.
struct HubCounts {
  std::uint64_t dropped = 0;  // expired, evicted or discarded, without copies
  std::uint64_t quarantined = 0;
  std::map<Reason, std::uint64_t> quarantine_reasons{};
  bool quarantine_has_only_messages = false;  // from the hub
};

// `status` is of `spool`, and may be a moment old. It may read the quarantine. A record that it cannot identify counts.
HubCounts count_for_hub(Spool& spool, const SpoolStatus& status, const HubScope& scope, bool takes_messages);

}  // namespace holdfast
