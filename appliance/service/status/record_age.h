// The ages of the oldest records, for `status`, the page, the metrics and the health report. Pure.
#pragma once

#include <algorithm>
#include <optional>

#include "appliance/service/status/appliance_status.h"
#include "spool/record_time.h"

namespace holdfast {

// Zero without a record. Empty if the clocks cannot tell.
inline std::optional<Nanoseconds> oldest_age(const ApplianceStatus& status, const TargetStatus& queue) {
  if (!queue.oldest_accepted_wall_ns) return Nanoseconds(0);
  return record_age(Nanoseconds(*queue.oldest_accepted_wall_ns), queue.oldest_age_in_this_boot,
                    status.clock.true_time.value_or(status.wall.since_1970));
}

// Of all targets.
inline std::optional<Nanoseconds> oldest_age(const ApplianceStatus& status) {
  Nanoseconds oldest{0};
  for (const TargetStatus& queue : status.spool.targets) {
    const auto age = oldest_age(status, queue);
    if (!age) return std::nullopt;
    oldest = std::max(oldest, *age);
  }
  return oldest;
}

}  // namespace holdfast
