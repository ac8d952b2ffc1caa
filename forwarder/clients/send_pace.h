// Spaces a target's records evenly, so that no second holds more than `records_per_second`. Pure; times are monotonic.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "spool/base/clock.h"

namespace holdfast {

class ConfigTable;

class SendPace {
 public:
  // 0: no limit.
  explicit SendPace(std::uint32_t per_second);

  // Zero if a record may be sent now.
  Nanoseconds wait(Nanoseconds now) const;
  // How many records may be sent together. At least one if wait() is zero.
  std::size_t allowance(Nanoseconds now);
  void sent(Nanoseconds now, std::size_t records = 1);
  // How long it takes to send so many records.
  Nanoseconds time_for(std::size_t records) const { return interval_ * static_cast<std::int64_t>(records); }

 private:
  struct Sent {
    Nanoseconds at;
    std::size_t records;
  };

  std::size_t per_second_;
  Nanoseconds interval_;
  Nanoseconds next_{0};
  // Even spacing alone would let two batches of 60 records into one second of 100.
  std::deque<Sent> last_second_;
  std::size_t records_ = 0;  // in last_second_
};

// The key `records_per_second`.
void read_records_per_second(ConfigTable& in, std::uint32_t& into);

}  // namespace holdfast
