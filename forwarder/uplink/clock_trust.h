// Whether the wall clock is good enough for schedules. The kernel's flag lapses some hours after NTP stops, so trust
// is kept until the clock is stepped or the device reboots. Pure.
#pragma once

#include <optional>

#include "spool/base/clock.h"

namespace holdfast {

struct ClockTrust {
  // The wall clock minus the monotonic one, when the kernel last vouched for it. Valid only within one boot.
  std::optional<Nanoseconds> offset;

  // `assume`: trust_clock is set.
  bool update(WallTime wall, Nanoseconds monotonic, bool assume) {
    constexpr Nanoseconds kSmallestStep = std::chrono::minutes(1);
    const Nanoseconds now = wall.since_1970 - monotonic;
    if (offset && std::chrono::abs(now - *offset) >= kSmallestStep) offset.reset();
    if (wall.trusted) offset = now;
    return (offset || assume) && wall.since_1970 >= kEarliestTrueTime;
  }
};

}  // namespace holdfast
