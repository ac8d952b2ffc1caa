#include "forwarder/drain_pace.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

namespace holdfast {
namespace {

constexpr Nanoseconds kInputPeriod = std::chrono::minutes(2);  // a rate outlasts a gap in the input
constexpr std::chrono::seconds kInputSlot(10);                 // a burst fits into two of them
constexpr std::int64_t kLeastInputSlots = 3;                   // so that a second burst is averaged too
constexpr std::size_t kCountedSlots = 10'000;                  // more than a day, for a fleet that uploads daily
constexpr std::uint32_t kRecordsPerEstimate = 100;             // an estimate reads all earlier slots
constexpr Nanoseconds kArrivalSpan = std::chrono::seconds(5);
// A device's backlog reaches a hub faster than it has arisen.
constexpr Nanoseconds kLiveWithin = std::chrono::minutes(1);
// A subscriber may be little faster than the input, so only a large backlog doubles the rate.
constexpr double kCatchUpSeconds = 90, kLeastCatchUpShare = 0.2;
// A wait ends when so many seconds' records may go, so that they share a call.
constexpr double kPacedTogether = 0.1;

}  // namespace

double DrainPace::debt(double rate, Nanoseconds now) const {
  return std::max(0.0, debt_ - (rate * std::chrono::duration<double>(now - paid_at_).count()));
}

double DrainPace::rate() const {
  const double input = std::max({input_, input_before_, std::ranges::min(arrivals_)});
  return std::max(kLeastRate, input + std::clamp(pending_ / kCatchUpSeconds, kLeastCatchUpShare * input, input));
}

// The records that are sent would show a fast input only after minutes, because they go slowly until then.
void DrainPace::note_pending(std::uint64_t records, Nanoseconds now) {
  pending_ = static_cast<double>(records);
  if (span_began_ && now - *span_began_ < kArrivalSpan) return;
  const std::chrono::duration<double> span = now - span_began_.value_or(now);
  std::shift_left(arrivals_.begin(), arrivals_.end(), 1);
  arrivals_.back() = span_began_ && is_span_live_ ? (pending_ + sent_less_pending_) / span.count() : 0;
  span_began_ = now;
  sent_less_pending_ = -pending_;
  is_span_live_ = true;
}

// The burst is at least a quarter of a second's records, because a sleep ends late.
Nanoseconds DrainPace::wait(const DueRecord& record, double rate, Nanoseconds now) const {
  const double allowance = std::max(kBurst, rate / 4) + (is_urgent(record) ? kUrgentReserve : 0);
  const double excess = debt(rate, now) + 1 - allowance;
  if (excess <= 0) return Nanoseconds(0);
  return std::chrono::ceil<Nanoseconds>(std::chrono::duration<double>((excess / rate) + kPacedTogether));
}

void DrainPace::pay(double rate, Nanoseconds now) {
  debt_ = debt(rate, now) + 1;
  paid_at_ = now;
}

// The highest average of any span that ends with this slot, in records a second. Each span leaves out its two busiest
// adjacent slots, so one burst counts for nothing, however large it is.
double DrainPace::lasting_input_until(std::int64_t slot) const {
  double highest = 0, sum = 0, burst = 0, later_records = 0;
  std::int64_t later_slot = slot;
  for (auto one = std::make_reverse_iterator(by_slot_.upper_bound(slot)); one != by_slot_.rend(); ++one) {
    const double records = one->second;
    sum += records;
    burst = std::max(burst, records + (later_slot == one->first + 1 ? later_records : 0));
    const std::chrono::duration<double> span = kInputSlot * std::max(slot - one->first - 1, kLeastInputSlots);
    highest = std::max(highest, (sum - burst) / span.count());
    later_slot = one->first;
    later_records = records;
  }
  return highest;
}

// The unset clocks of several devices would each show another time.
void DrainPace::count(const DueRecord& record, Nanoseconds now) {
  if (now - period_began_ >= kInputPeriod) {
    input_before_ = std::exchange(input_, 0);
    period_began_ = now;
  }
  const Acceptance first = record.first_accepted();
  sent_less_pending_ += 1;
  if (record.refill != 0 || Nanoseconds(first.wall_ns) < Nanoseconds(record.accepted_wall_ns) - kLiveWithin)
    is_span_live_ = false;
  const std::int64_t slot = Nanoseconds(first.clock_trusted ? first.wall_ns : record.accepted_wall_ns) / kInputSlot;
  if (by_slot_.size() >= kCountedSlots && !by_slot_.contains(slot)) by_slot_.erase(by_slot_.begin());
  if (++by_slot_[slot] % kRecordsPerEstimate == 0) input_ = std::max(input_, lasting_input_until(slot));
}

}  // namespace holdfast
