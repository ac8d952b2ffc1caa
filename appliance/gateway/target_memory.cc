#include "appliance/gateway/target_memory.h"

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

void TargetMemory::note_request(Nanoseconds now) {
  Nanoseconds expected = kNotSilent;
  silent_since_.compare_exchange_strong(expected, now);
}

}  // namespace holdfast
