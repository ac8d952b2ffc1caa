#include "spool/engine/maintenance/eviction_budget.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr Nanoseconds kShortestGrantPause = std::chrono::seconds(5);  // some file systems return space this late
constexpr Nanoseconds kLongestGrantPause = std::chrono::hours(1);
constexpr int kGrantPauseFactor = 4;
constexpr std::uint64_t kShareForOthers = 4;

}  // namespace

void EvictionBudget::observe(Shortage shortage, std::uint64_t used, std::uint64_t free) {
  capacity_ = used + free;
  if (first_ && capacity_ > first_->capacity + smallest_step_) first_.reset();
  growth_ += used - std::min(used, used_.value_or(used));
  used_ = used;
  shortage_ = shortage;
  if (shortage.wanted > 0) return;
  growth_ = granted_ = 0;
  if (last_) last_->shortage_ended = true;
}

std::uint64_t EvictionBudget::available() const {
  const bool worthwhile = granted_ > 0 || growth_ >= (shortage_.to_resume > 0 ? shortage_.to_resume : smallest_step_);
  return worthwhile ? std::min(shortage_.wanted, std::max(granted_ + growth_, smallest_step_)) : 0;
}

// Whether new records, and not another program, took most of what was freed.
bool EvictionBudget::used_by_the_spool(const Grant& last) const {
  return last.shortage_ended && used_.value_or(0) + last.spent / 2 >= last.used;
}

// Grants that follow for this reason add up to less than the first.
bool EvictionBudget::nearly_sufficed(const Grant& last) const {
  return !last.shortage_ended && shortage_.wanted <= last.shortage.wanted / 2;
}

bool EvictionBudget::may_grant(Nanoseconds now) const {
  if (shortage_.wanted == 0 || available() > 0) return false;
  if (first_ && capacity_ + first_->used / kShareForOthers < first_->capacity) return false;
  if (!last_ || used_by_the_spool(*last_) || nearly_sufficed(*last_)) return true;
  const bool helped = last_->shortage_ended || shortage_.wanted + last_->spent / 2 <= last_->shortage.wanted;
  return now - last_->at >= (helped ? last_->pause : kLongestGrantPause);
}

void EvictionBudget::grant(Nanoseconds now) {
  Nanoseconds pause = kShortestGrantPause;
  if (last_ && nearly_sufficed(*last_)) {
    pause = last_->pause;
  } else if (last_ && shortage_.to_resume > 0 && !used_by_the_spool(*last_) && now - last_->at < 2 * last_->pause) {
    pause = std::min(kGrantPauseFactor * last_->pause, kLongestGrantPause);
  }
  if (!first_) first_ = FirstGrant{capacity_, used_.value_or(0)};
  last_ = Grant{now, pause, shortage_, used_.value_or(0)};
  granted_ = shortage_.wanted;
  growth_ = 0;
}

void EvictionBudget::spend(std::uint64_t freed, std::uint64_t used) {
  const std::uint64_t for_growth = std::min(growth_, freed);
  growth_ -= for_growth;
  granted_ -= std::min(granted_, freed - for_growth);
  used_ = used;
  if (last_) last_->spent += freed;
}

}  // namespace holdfast
