// Limits the rate at which a backlog goes to an upstream that confirms records and then drops those that its readers
// cannot take in time (D15 in forwarder/delivery/RULES.md). Pure; times are monotonic.
#pragma once

#include <array>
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
  // So many go at once. A Mosquitto broker queues 1,000 for each subscriber.
  static constexpr double kBurst = 100;

  // Records a second: twice as many as were first accepted in the busiest minute that has lately been sent.
  double rate() const;
  // Zero if a record of the backlog may go now. Urgent records have a pace of their own.
  Nanoseconds wait(const DueRecord& record, double rate, Nanoseconds now) const;
  void pay(const DueRecord& record, double rate, Nanoseconds now);
  // Call it once for each record that is sent, also outside a backlog.
  void count(const DueRecord& record, Nanoseconds now);

 private:
  struct Debt {
    double records = 0;
    Nanoseconds at{0};

    double left(double rate, Nanoseconds now) const;
  };

  std::array<Debt, 2> debts_{};                      // of ordinary and of urgent records
  std::map<std::int64_t, std::uint32_t> by_minute_;  // of first acceptance
  std::uint32_t busiest_ = 0, busiest_before_ = 0;   // in this period, and in the one before
  Nanoseconds period_began_{0};
};

}  // namespace holdfast
