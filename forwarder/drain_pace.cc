#include "forwarder/drain_pace.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace holdfast {
namespace {

constexpr Nanoseconds kBusiestPeriod = std::chrono::minutes(2);  // a drain passes a whole minute in half a minute
constexpr std::size_t kCountedMinutes = 2048;                    // more than a day, for a fleet that uploads daily
// A wait ends when so many seconds' records may go, so that they share a call.
constexpr double kPacedTogether = 0.1;

}  // namespace

double DrainPace::Debt::left(double rate, Nanoseconds now) const {
  return std::max(0.0, records - (rate * std::chrono::duration<double>(now - at).count()));
}

double DrainPace::rate() const {
  return std::max(kLeastRate, 2.0 * std::max(busiest_, busiest_before_) / 60);
}

// The burst is at least a quarter of a second's records, because a sleep ends late.
Nanoseconds DrainPace::wait(const DueRecord& record, double rate, Nanoseconds now) const {
  const double excess = debts_.at(is_urgent(record) ? 1 : 0).left(rate, now) + 1 - std::max(kBurst, rate / 4);
  if (excess <= 0) return Nanoseconds(0);
  return std::chrono::ceil<Nanoseconds>(std::chrono::duration<double>((excess / rate) + kPacedTogether));
}

void DrainPace::pay(const DueRecord& record, double rate, Nanoseconds now) {
  Debt& debt = debts_.at(is_urgent(record) ? 1 : 0);
  debt = {debt.left(rate, now) + 1, now};
}

// The unset clocks of several devices would each show another minute.
void DrainPace::count(const DueRecord& record, Nanoseconds now) {
  if (now - period_began_ >= kBusiestPeriod) {
    busiest_before_ = std::exchange(busiest_, 0);
    period_began_ = now;
  }
  const Acceptance first = record.first_accepted();
  const Nanoseconds accepted(first.clock_trusted ? first.wall_ns : record.accepted_wall_ns);
  const std::int64_t minute = accepted / std::chrono::minutes(1);
  if (by_minute_.size() >= kCountedMinutes && !by_minute_.contains(minute)) by_minute_.erase(by_minute_.begin());
  busiest_ = std::max(busiest_, ++by_minute_[minute]);
}

}  // namespace holdfast
