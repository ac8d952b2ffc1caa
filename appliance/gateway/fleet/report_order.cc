#include "appliance/gateway/fleet/report_order.h"

#include <tuple>

#include "appliance/gateway/balance/spool_history.h"

namespace holdfast {
namespace {

// A restored card repeats its counters, so they may keep a report out only for so long. No link delays a bundle by
// more than the first.
constexpr Nanoseconds kLongestLinkDelay = std::chrono::minutes(10), kLongestStickDelay = std::chrono::days(30);
constexpr Nanoseconds kTrustedClockError = std::chrono::minutes(1);

// Whether the device's clock is plausible, and shows that the report was made after the stored one had arrived.
bool was_made_since(const ReportStamp& stamp, const FleetContact& arrived, const FleetContact& stored) {
  return stamp.wall && *stamp.wall > stored.at + kTrustedClockError && *stamp.wall < arrived.at + kTrustedClockError;
}

const ReportStamp& stamp_of(const DeviceHealth& health) {
  static const ReportStamp unknown;
  return health.stamp ? *health.stamp : unknown;
}

ReportAge older_if(bool is_older) {
  return is_older ? ReportAge::older : ReportAge::newer;
}

ReportAge compare_stamps(const ReportStamp& arrived, const ReportStamp& stored, std::uint32_t former_spool) {
  const bool is_earlier = arrived.wall && stored.wall && *arrived.wall < *stored.wall;
  if (arrived.spool == kUnknownSpool && stored.spool == kUnknownSpool)
    return older_if(is_earlier && arrived.next_sequence < stored.next_sequence);
  // Only one of them comes from before an upgrade.
  if (arrived.spool == kUnknownSpool || stored.spool == kUnknownSpool) return older_if(arrived.spool == kUnknownSpool);
  if (arrived.spool != stored.spool) return older_if(arrived.spool == former_spool || is_earlier);
  if (arrived == stored) return ReportAge::same;
  return older_if(std::tie(arrived.run, arrived.monotonic_ms) < std::tie(stored.run, stored.monotonic_ms));
}

}  // namespace

ReportAge compare_reports(const FleetContact& arrived, const FleetContact& stored) {
  if (!arrived.health || !stored.health) return ReportAge::newer;
  const ReportStamp& stamp = stamp_of(*arrived.health);
  const std::optional<std::chrono::seconds> stored_wall = stamp_of(*stored.health).wall;
  // Such a stick is from before a restore, and says nothing about the spool that is now in use.
  const bool is_old_stick = arrived.by_stick && stamp.wall && stamp.wall < stored_wall;
  if (has_diverged(*arrived.health, *stored.health)) return older_if(is_old_stick);
  const ReportAge age = compare_stamps(stamp, stamp_of(*stored.health), stored.former_spool);
  if (age != ReportAge::older) return age;
  if (stamp.spool == kUnknownSpool ? !arrived.by_stick : was_made_since(stamp, arrived, stored))
    return ReportAge::newer;
  const Nanoseconds longest_delay = arrived.by_stick ? kLongestStickDelay : kLongestLinkDelay;
  return older_if(std::chrono::abs(arrived.at - stored.at) < longest_delay);
}

}  // namespace holdfast
