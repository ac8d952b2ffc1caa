#include "forwarder/delivery/drain_gate.h"

#include <algorithm>
#include <chrono>

namespace holdfast {
namespace {

constexpr Nanoseconds kCountPendingEvery = std::chrono::seconds(1);
constexpr Nanoseconds kDelayShownFor = std::chrono::seconds(2);
// A drain that must meet a deadline aims at this share of the time left, less the seconds for its last confirmations.
constexpr double kShareOfTimeLeft = 0.9, kSecondsToFinish = 2, kLeastSecondsLeft = 1e-6;

}  // namespace

double DrainGate::rate_for(const TrackedRecord& pending, Nanoseconds now) {
  if (!counted_at_ || now - *counted_at_ >= kCountPendingEvery) {
    pending_ = count_pending_();
    counted_at_ = now;
    pace_.note_pending(pending_, now);
  }
  Nanoseconds left = link_.access().changes_in.value_or(kNever);
  if (const Nanoseconds ordered = finish_by_; ordered > now) left = std::min(left, ordered - now);
  // `send_by` is half of the way to the expiry.
  if (pending.send_by != kNever) left = std::min(left, (2 * pending.send_by) - pending.accepted_at - now);
  if (left == kNever) return pace_.rate();
  const double seconds = (kShareOfTimeLeft * std::chrono::duration<double>(left).count()) - kSecondsToFinish;
  return std::max(pace_.rate(), static_cast<double>(pending_) / std::max(seconds, kLeastSecondsLeft));
}

Nanoseconds DrainGate::wait(const TrackedRecord& pending, Nanoseconds now) {
  if (!count_pending_) return Nanoseconds(0);
  rate_ = rate_for(pending, now);
  const Nanoseconds wait = pace_.wait(pending.record, rate_, now);
  if (wait > Nanoseconds(0)) delayed_at_ = now;
  return wait;
}

void DrainGate::note_sent(const TrackedRecord& pending, Nanoseconds now) {
  if (!count_pending_) return;
  pace_.pay(rate_, now);
  if (pending.is_untried()) pace_.count(pending.record, now);
}

std::optional<double> DrainGate::limit(Nanoseconds now) const {
  return delayed_at_ && now - *delayed_at_ < kDelayShownFor ? std::optional(rate_) : std::nullopt;
}

}  // namespace holdfast
