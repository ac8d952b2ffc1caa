// Limits the rate at which records go to an upstream that confirms records and then drops those that its readers
// cannot take in time (D15 in forwarder/delivery/RULES.md). Pure; times are monotonic.
#pragma once

#include <cstdint>
#include <map>

#include "forwarder/target.h"

namespace holdfast {

// A TargetFactory that may need a DrainPace also has this interface.
class MayPaceBacklog {
 public:
  virtual ~MayPaceBacklog() = default;
  virtual bool paces_backlog() const = 0;
};

template <typename Factory>
bool paces_backlog(const Factory& factory) {
  const auto* paced = dynamic_cast<const MayPaceBacklog*>(&factory);
  return paced != nullptr && paced->paces_backlog();
}

class DrainPace {
 public:
  static constexpr double kLeastRate = 100;  // records a second
  // So many go at once. A Mosquitto broker queues 1,000 for each subscriber, and urgent records may use the rest.
  static constexpr double kBurst = 900, kUrgentReserve = 100;

  // Records a second: twice the rate of the lasting input that has lately been sent.
  double rate() const;
  // Zero if the record may go now.
  Nanoseconds wait(const DueRecord& record, double rate, Nanoseconds now) const;
  // Call it for each attempt.
  void pay(double rate, Nanoseconds now);
  // An attempt has reached no reader.
  void refund() { debt_ -= 1; }
  // Call it once for each record that is sent.
  void count(const DueRecord& record, Nanoseconds now);

 private:
  double debt(double rate, Nanoseconds now) const;
  double lasting_input_until(std::int64_t slot) const;

  double debt_ = 0;  // the used part of the allowance at `paid_at_`, in records
  Nanoseconds paid_at_{0};
  std::map<std::int64_t, std::uint32_t> by_slot_;  // the records of each ten seconds, by their first acceptance
  double input_ = 0, input_before_ = 0;            // the highest lasting rate in this period, and in the one before
  Nanoseconds period_began_{0};
};

}  // namespace holdfast
