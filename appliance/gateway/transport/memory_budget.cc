#include "appliance/gateway/transport/memory_budget.h"

#include <algorithm>
#include <utility>

namespace holdfast {

MemoryBudget::MemoryBudget(std::size_t total, std::shared_ptr<BodyMemory> uploads)
    : total_(total), uploads_(std::move(uploads)) {
  uploads_->expanded = kLeastBundleBytes;
}

std::size_t MemoryBudget::Lease::limit_while_locked() const {
  const std::size_t uploads = std::min<std::size_t>(budget_.uploads_->received, kBundleAndUploadBytes);
  const std::size_t total = std::min(budget_.total_, kBundleAndUploadBytes - uploads);
  const std::size_t available = total - std::min(total, budget_.used_ - bytes_);
  const auto entry = budget_.used_by_.find(device_);
  const std::size_t own = entry == budget_.used_by_.end() ? 0 : entry->second.bytes - bytes_;
  if (own == 0) return available;
  const std::size_t share = available > own ? (available - own) / 2 : 0;
  const std::size_t reserve_used = entry->second.of_small_bundles - budget_.if_small(bytes_);
  return std::max(share, std::min(available, budget_.reserve() - std::min(reserve_used, budget_.reserve())));
}

std::size_t MemoryBudget::Lease::limit() const {
  const std::lock_guard lock(budget_.mutex_);
  return limit_while_locked();
}

bool MemoryBudget::Lease::resize(std::size_t bytes) {
  const std::lock_guard lock(budget_.mutex_);
  if (bytes > bytes_ && bytes > limit_while_locked()) return false;
  budget_.used_ = budget_.used_ - bytes_ + bytes;
  budget_.uploads_->expanded = std::max(budget_.used_, kLeastBundleBytes);
  Usage& own = budget_.used_by_[device_];
  own.bytes = own.bytes - bytes_ + bytes;
  own.of_small_bundles = own.of_small_bundles - budget_.if_small(bytes_) + budget_.if_small(bytes);
  if (own.bytes == 0) budget_.used_by_.erase(device_);
  bytes_ = bytes;
  return true;
}

std::size_t MemoryBudget::used() const {
  const std::lock_guard lock(mutex_);
  return used_;
}

}  // namespace holdfast
