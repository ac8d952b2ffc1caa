#include "appliance/gateway/relay/target_gate.h"

#include <utility>

#include "forwarder/net/backoff.h"

namespace holdfast {
namespace {

// While contacts succeed, only a record can show that the target works again.
constexpr BackoffOptions kGateBackoff{.cap = std::chrono::seconds(30)};
// While they fail: before an attempt has confirmed that, and after.
constexpr Nanoseconds kUnconfirmedWait = std::chrono::seconds(30), kConfirmedWait = std::chrono::minutes(15);

}  // namespace

void TargetGate::note_success() {
  const std::lock_guard lock(mutex_);
  opens_at_ = Nanoseconds(0);
  failures_ = 0;
  is_unreachable_ = false;
}

void TargetGate::note_failure(const Outcome& hold, bool is_general, Nanoseconds now) {
  const std::lock_guard lock(mutex_);
  ++failures_;
  if (!is_general && !is_unreachable_) return;
  hold_ = hold;
  hold_.retry_after.reset();
  const Nanoseconds wait = Backoff::ceiling(kGateBackoff, failures_) + asked_wait(kGateBackoff, hold.retry_after);
  opens_at_ = now + (is_unreachable_ ? kConfirmedWait : wait);
}

void TargetGate::note_contact() {
  const std::lock_guard lock(mutex_);
  if (!std::exchange(is_unreachable_, false)) return;
  opens_at_ = Nanoseconds(0);
  failures_ = 0;
}

void TargetGate::note_failed_contact(const Outcome& hold, Nanoseconds now) {
  const std::lock_guard lock(mutex_);
  hold_ = hold;
  if (!std::exchange(is_unreachable_, true)) opens_at_ = now + (failures_ > 0 ? kConfirmedWait : kUnconfirmedWait);
}

std::optional<Outcome> TargetGate::hold(Nanoseconds now) const {
  const std::lock_guard lock(mutex_);
  return now < opens_at_ ? std::optional(hold_) : std::nullopt;
}

}  // namespace holdfast
