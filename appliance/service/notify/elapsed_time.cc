#include "appliance/service/notify/elapsed_time.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Nanoseconds kLongestStop = std::chrono::days(366), kLongestUntrustedStop = std::chrono::days(1);

}  // namespace

Nanoseconds ElapsedTime::resume(const ClockReading& saved, Nanoseconds assumed) {
  if (!reading_.boot_id.empty() && reading_.boot_id == saved.boot_id && reading_.monotonic >= saved.monotonic)
    return reading_.monotonic - saved.monotonic;
  const Nanoseconds passed = reading_.wall.since_1970 - saved.wall.since_1970;
  if (saved.wall.trusted && reading_.wall.trusted) return std::clamp(passed, Nanoseconds(0), kLongestStop);
  if (saved.wall.trusted) counted_until_ = saved.wall.since_1970 + assumed;
  if (saved.wall.trusted || reading_.wall.trusted || saved.wall.since_1970 < kEarliestTrueTime) return assumed;
  // A real-time clock without NTP is usually right, but one wrong reading must not repeat a message.
  return std::max(assumed, std::min(passed, kLongestUntrustedStop));
}

Nanoseconds ElapsedTime::advance(ClockReading now) {
  const Nanoseconds passed = now.monotonic - reading_.monotonic;
  reading_ = std::move(now);
  if (!counted_until_) return passed;
  *counted_until_ += passed;
  if (!reading_.wall.trusted) return passed;
  const Nanoseconds missed = reading_.wall.since_1970 - *counted_until_;
  counted_until_.reset();
  return passed + std::clamp(missed, Nanoseconds(0), kLongestStop);
}

}  // namespace holdfast
