// Estimates when the backlog will be drained or the spool will be full, from recent net rates. Pure. Threads: one.
//
// A trend counts only if it shows in both halves of the measured period. A single burst therefore gives no estimate.
// Only deliveries count as draining. What other programs write counts only once it has gone on for minutes.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <set>
#include <string>

#include "appliance/service/status/appliance_status.h"
#include "spool/spool_options.h"
#include "spool/spool_status.h"

namespace holdfast {

// At most one is set.
struct Forecast {
  std::optional<Nanoseconds> drained_in;
  std::optional<Nanoseconds> full_in;  // until the first limit pauses the intake; empty while it is paused
};

class Forecaster {
 public:
  // `total_inodes` is 0 for a file system that creates them on demand.
  Forecaster(const SpoolLimits& limits, std::uint64_t total_inodes) : limits_(limits), total_inodes_(total_inodes) {}

  // Call about once a second.
  Forecast note(Nanoseconds now, const SpoolStatus& spool);

 private:
  enum Quantity : std::uint8_t { kBacklog, kRecordsLeft, kBytesLeft, kDiskBytesLeft, kInodesLeft, kQuantities };
  struct Reading {
    Nanoseconds at{0};
    std::uint64_t taken = 0;
    std::array<double, kQuantities> values{};
    double overhead_bytes = 0;  // journal and index: their early growth stops, so it is left out of the rates
    double dropped = 0;         // records that have left the backlog without being delivered
    double record_bytes = 0;    // of the backlog, without compression
    double saved_share = 0;     // of those, by compression
  };
  using History = std::deque<Reading>;

  Reading read(Nanoseconds now, const SpoolStatus& spool) const;
  static double fall_per_second(const Reading& from, const Reading& to, Quantity quantity, bool with_others);
  static std::optional<Nanoseconds> time_to_zero(const History& history, Quantity quantity);

  const SpoolLimits limits_;
  const std::uint64_t total_inodes_;
  History falling_, rising_;  // since the backlog began to fall, and to rise
};

// An estimate of the time to deliver assumes that the links carry the whole backlog and the targets take it. Removes
// those of the device and of its uplinks for which that is not so. `on_sticks` names the targets that await receipts.
// An uplink's estimate is never shorter than the time for which a target still gathers records.
void withhold_drain_forecasts(ApplianceStatus& status, const std::set<std::string>& on_sticks);

}  // namespace holdfast
