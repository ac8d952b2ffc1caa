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

using RecordsByTarget = std::map<TargetNumber, RangeSet>;  // of Mark::position()

struct BootTimes {
  std::uint32_t first_run = 0, last_run = 0;
  std::vector<ClockFix> fixes{};  // in order
  RecordsByTarget uncorrected{};  // may have been stored there before the first fix

  std::optional<Nanoseconds> true_time(Nanoseconds boot_clock) const;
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
