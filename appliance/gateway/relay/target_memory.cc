#include "appliance/gateway/relay/target_memory.h"

#include <algorithm>

namespace holdfast {

bool TargetMemory::is_empty() const {
  const std::lock_guard lock(mutex_);
  return recent_.empty() && older_.empty();
}

bool TargetMemory::has(const ShortDigest& record) const {
  const std::lock_guard lock(mutex_);
  return recent_.contains(record) || older_.contains(record);
}

void TargetMemory::remember(const ShortDigest& record) {
  const std::lock_guard lock(mutex_);
  if (recent_.size() >= kRecords) older_ = std::exchange(recent_, {});
  recent_.insert(record);
}

void TargetMemory::forget(const ShortDigest& record) {
  const std::lock_guard lock(mutex_);
  recent_.erase(record);
  older_.erase(record);
}

void TargetMemory::set_unfinished(const ShortDigest& record, bool is_unfinished) {
  const std::lock_guard lock(mutex_);
  if (is_unfinished) {
    unfinished_.insert(record);
  } else {
    unfinished_.erase(record);
  }
}

bool TargetMemory::has_unfinished() const {
  const std::lock_guard lock(mutex_);
  return !unfinished_.empty();
}

bool TargetMemory::is_unfinished(const ShortDigest& record) const {
  const std::lock_guard lock(mutex_);
  return unfinished_.contains(record);
}

void TargetMemory::note_request(Nanoseconds now) {
  Nanoseconds expected = kNotSilent;
  silent_since_.compare_exchange_strong(expected, now);
}

void TargetMemory::note_large_request(std::size_t bytes, Nanoseconds now) {
  const std::lock_guard lock(mutex_);
  if (overdue_at_ == kNotSilent) overdue_at_ = now + kSilentAfter;
  if (overdue_at_ > now) overdue_at_ += std::chrono::seconds(bytes / kSlowestRate);
}

void TargetMemory::note_large_response(bool more_are_open, Nanoseconds now) {
  const std::lock_guard lock(mutex_);
  overdue_at_ = more_are_open ? std::max(overdue_at_, now + kSilentAfter) : kNotSilent;
}

bool TargetMemory::is_overdue(Nanoseconds now) const {
  const std::lock_guard lock(mutex_);
  return overdue_at_ <= now;
}

void TargetMemory::note_timeout() {
  has_timed_out_ = true;
  slow_until_ = Nanoseconds::min();
}

// The first response after an outage is late too, but says nothing about the target's speed.
void TargetMemory::note_latency(bool is_joined, Nanoseconds now) {
  const bool is_late = is_joined ? is_overdue(now) : is_silent(now);
  if (!has_timed_out_.exchange(false) && is_late) slow_until_ = now + kSlowFor;
}

bool TargetMemory::is_unresponsive(bool is_joined, Nanoseconds now) const {
  return now >= slow_until_.load() && (is_silent(now) || (is_joined && is_overdue(now)));
}

}  // namespace holdfast
