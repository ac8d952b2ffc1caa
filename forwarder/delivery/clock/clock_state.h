// The content of <state_dir>/clock.state, and the encoding of one copy of it (spool/FORMAT.md, "Clock state"). Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "forwarder/delivery/state/sent_records.h"

namespace holdfast {

inline constexpr std::size_t kClockCopyBytes = std::size_t{32} << 10;   // about 1,000 boots
inline constexpr Nanoseconds kLatestClockValue{std::int64_t{1} << 62};  // the year 2116; a sum of two cannot overflow

struct ClockFix {
  static constexpr Nanoseconds kWholeBoot{-1};

  Nanoseconds after{0};      // it applies to later readings of the boot clock
  Nanoseconds booted_at{0};  // the true time minus the boot clock
  bool operator==(const ClockFix&) const = default;
};

// A time from a step of the clock or from a Date header. It dates the records that no fix may date.
struct ClockEstimate {
  Nanoseconds after{0}, booted_at{0};  // as in a fix
  Nanoseconds clock_offset{0};         // the wall clock minus the boot clock, when it was made
  bool operator==(const ClockEstimate&) const = default;
};

// The time in which a boot's wall clock showed a date before 2020. Whole seconds, so that 1,000 boots fit into a copy.
struct UnsetClock {
  std::int32_t offset_s = 0;           // the wall clock minus the boot clock
  std::uint32_t until_s = UINT32_MAX;  // by the boot clock
  bool operator==(const UnsetClock&) const = default;
};

using RecordsByTarget = std::map<TargetNumber, RangeSet>;  // of Mark::position()

struct BootTimes {
  std::uint32_t first_run = 0, last_run = 0;
  std::vector<ClockFix> fixes{};  // in order
  RecordsByTarget uncorrected{};  // may have been stored there before the first fix

  std::optional<UnsetClock> unset{};
  std::vector<ClockEstimate> estimates{};  // in order; the first applies to the whole boot
  RecordsByTarget unestimated{};           // may have been stored there before the first estimate

  std::optional<Nanoseconds> true_time(Nanoseconds boot_clock) const;
  const ClockEstimate* estimate_at(Nanoseconds boot_clock) const;  // may be null
  // Whether it has a fix for that moment, or has only estimates.
  bool can_date(Nanoseconds boot_clock) const {
    return fixes.empty() ? !estimates.empty() : true_time(boot_clock).has_value();
  }
  bool operator==(const BootTimes&) const = default;
};

struct ClockState {
  std::uint64_t spool = 0;
  // These four describe the last boot.
  std::string boot_id;
  Nanoseconds saved_at{0};     // by the boot clock
  bool clock_was_set = false;  // then, to a date since 2020
  std::map<TargetNumber, Nanoseconds> waiting_since;
  std::vector<BootTimes> boots;  // in order; never empty in a file

  bool operator==(const ClockState&) const = default;
};

// The result may exceed kClockCopyBytes.
Bytes encode_clock_state(const ClockState& state);
// Ignores bytes after the copy. Empty if it is damaged.
std::optional<ClockState> decode_clock_state(ByteView copy);

}  // namespace holdfast
