// The recent size of the backlog, at several resolutions and in constant space.
//
// Time is the service's running time, summed over restarts. The wall clock is never read, so it may be wrong or jump.
// Pure. Threads: one.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "crypto/bytes.h"
#include "spool/base/clock.h"

namespace holdfast {

inline constexpr std::size_t kHistoryPoints = 120;  // per range

struct HistoryRange {
  std::string_view id;  // in a URL
  std::string_view label;
  std::chrono::seconds step;  // covered by one point
};

// The file format depends on these and on kHistoryPoints.
inline constexpr std::array kHistoryRanges{
    HistoryRange{"2m", "2 min", std::chrono::seconds(1)}, HistoryRange{"20m", "20 min", std::chrono::seconds(10)},
    HistoryRange{"4h", "4 h", std::chrono::minutes(2)},   HistoryRange{"24h", "24 h", std::chrono::minutes(12)},
    HistoryRange{"7d", "7 d", std::chrono::minutes(84)},  HistoryRange{"60d", "60 d", std::chrono::hours(12)},
};

struct HistoryPoint {
  std::uint32_t records = 0;  // the peak during its step
  bool restarted = false;
  bool operator==(const HistoryPoint&) const = default;
};

class BacklogHistory {
 public:
  // `elapsed`: the running time since the previous call.
  void add(Nanoseconds elapsed, std::uint64_t records);
  void mark_restart();

  // Oldest first. `range` is an index of kHistoryRanges.
  const std::vector<HistoryPoint>& points(std::size_t range) const { return points_.at(range); }

  // Always the same size, below 4 KiB.
  Bytes encode() const;
  // Nothing if the bytes are damaged or of another version.
  static std::optional<BacklogHistory> decode(ByteView bytes);

 private:
  Nanoseconds running_{0};
  std::array<std::vector<HistoryPoint>, kHistoryRanges.size()> points_;
};

}  // namespace holdfast
