// Limits the rate at which records go to an upstream that confirms records and then drops those that its readers
// cannot take in time (D15 in forwarder/delivery/RULES.md). Pure; times are monotonic.
#pragma once

#include <array>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>

#include "forwarder/target.h"

namespace holdfast {

class DrainPace {
 public:
  static constexpr double kLeastRate = 100;  // records a second
  // So many go at once. A Mosquitto broker queues 1,000 for each subscriber, and urgent records may use the rest.
  static constexpr double kBurst = 900, kUrgentReserve = 100;

  // Records a second: that of the lasting input, and up to as much again for catching up.
  double rate() const;
  // Zero if the record may go now.
  Nanoseconds wait(const DueRecord& record, double rate, Nanoseconds now) const;
  // Call it for each attempt.
  void pay(double rate, Nanoseconds now);
  // An attempt has reached no reader.
  void refund() { debt_ -= 1; }
  // Call it once for each record that is sent.
  void count(const DueRecord& record, Nanoseconds now);
  // Call it about once a second while records go. Without it, the backlog counts as large.
  void note_pending(std::uint64_t records, Nanoseconds now);

 private:
  double debt(double rate, Nanoseconds now) const;
  double lasting_input_until(std::int64_t slot) const;

  double debt_ = 0;  // the used part of the allowance at `paid_at_`, in records
  Nanoseconds paid_at_{0};
  std::map<std::int64_t, std::uint32_t> by_slot_;  // the records of each ten seconds, by their first acceptance
  double input_ = 0, input_before_ = 0;            // the highest lasting rate in this period, and in the one before
  Nanoseconds period_began_{0};

  double pending_ = std::numeric_limits<double>::infinity();
  std::array<double, 5> arrivals_{};  // records a second in the latest spans; a burst misses one of them
  std::optional<Nanoseconds> span_began_;
  double sent_less_pending_ = 0;  // those sent in this span, less those that were pending when it began
  bool is_span_live_ = false;     // all that were sent in it had reached this spool soon after their first acceptance
};

}  // namespace holdfast
