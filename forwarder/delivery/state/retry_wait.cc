#include "forwarder/delivery/state/retry_wait.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Nanoseconds kLongestUrgentWait = std::chrono::minutes(5);
constexpr Nanoseconds kHurryEvery = std::chrono::minutes(1);
constexpr Nanoseconds kShortestPaidWait = std::chrono::seconds(1);
constexpr Nanoseconds kLongestFreeWait = std::chrono::hours(1), kLongestMeteredBackoff = std::chrono::hours(12);
// A second and a minute for 100 kB.
constexpr Nanoseconds kFreeWaitPerByte = std::chrono::microseconds(10);
constexpr Nanoseconds kMeteredWaitPerByte = std::chrono::microseconds(600);

}  // namespace

Nanoseconds wait_for_waste(std::int64_t bytes, bool metered) {
  return metered ? bytes * kMeteredWaitPerByte : std::min(bytes * kFreeWaitPerByte, kLongestFreeWait);
}

void Pause::extend(const BackoffOptions& options, std::uint64_t random, std::optional<Nanoseconds> asked,
                   Nanoseconds now) {
  began_ = now;
  asked_until_ = now + asked_wait(options, asked);
  until_ = now + backoff_.next(options, random, asked);
}

Nanoseconds Pause::end(Urgency urgency) const {
  Nanoseconds end = until_;
  if (urgency != Urgency::ordinary) end = std::min(end, began_ + kLongestUrgentWait);
  if (urgency == Urgency::new_urgent) end = std::min(end, hurried_at_ ? *hurried_at_ + kHurryEvery : began_);
  return std::max(end, asked_until_);
}

void Pause::skip(bool by_operator) {
  until_ = Nanoseconds(0);
  if (by_operator) asked_until_ = Nanoseconds(0);
}

// Only strikes prove that the record is at fault, so only they lead to long waits. The jitter is half of the wait.
void Failures::back_off(const BackoffOptions& options, bool metered, std::uint64_t random) {
  const BackoffOptions struck{options.first * 2, metered ? kLongestMeteredBackoff : kLongestFreeWait};
  const Nanoseconds half = std::max(Backoff::ceiling(options, attempts), Backoff::ceiling(struck, strikes)) / 2;
  const auto jitter = static_cast<Nanoseconds::rep>(random % static_cast<std::uint64_t>(half.count() + 1));
  backoff_until = last_at + half + Nanoseconds(jitter);
}

Nanoseconds Failures::paid_at(bool metered) const {
  if (attempts < kQuickAttempts) return asked_until;
  const Nanoseconds wait = std::max(wait_for_waste(wasted, metered), kShortestPaidWait);
  return std::max(asked_until, last_at + wait);
}

// Once the target accepts records again, a record that only shared its failure need not wait for its own backoff.
Nanoseconds Failures::next_attempt(std::uint64_t accepted, bool metered) const {
  if (kicked) return Nanoseconds(0);
  const Nanoseconds backoff = metered ? backoff_until : std::min(backoff_until, last_at + kLongestFreeWait);
  const bool cleared = others_accepted(accepted) && strikes == 0;
  return std::max(paid_at(metered), cleared ? Nanoseconds(0) : backoff);
}

}  // namespace holdfast
