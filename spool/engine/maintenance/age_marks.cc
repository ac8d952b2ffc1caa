#include "spool/engine/maintenance/age_marks.h"

#include <algorithm>
#include <utility>

namespace holdfast {
namespace {

constexpr int kAgeErrorShare = 100;
// The records under one mark expire together, so this also limits the rate of transactions.
constexpr Nanoseconds kLeastAgeError = std::chrono::milliseconds(250);

}  // namespace

AgeMarks::AgeMarks(std::vector<AgeMark> saved, Nanoseconds shortest, Nanoseconds longest)
    : marks_(std::move(saved)), least_error_(std::max(shortest / kAgeErrorShare, kLeastAgeError)), longest_(longest) {}

bool AgeMarks::note(Sequence next, Nanoseconds now) {
  if (!marks_.empty() && next <= marks_.back().below) return false;
  if (marks_.size() >= 2 && now - marks_[marks_.size() - 2].running_time <= least_error_) marks_.pop_back();
  marks_.push_back({next, now});
  return true;
}

Sequence AgeMarks::older_than(Nanoseconds age, Nanoseconds now) const {
  const auto younger = std::ranges::upper_bound(marks_, now - age, {}, &AgeMark::running_time);
  return younger == marks_.begin() ? 0 : std::prev(younger)->below;
}

const std::vector<AgeMark>& AgeMarks::thinned(Nanoseconds now) {
  std::vector<AgeMark> kept;
  for (const AgeMark& mark : marks_) {
    const Nanoseconds age = now - mark.running_time;
    if (age >= longest_) kept.clear();
    const Nanoseconds error = std::max(least_error_, age / kAgeErrorShare);
    if (kept.size() >= 2 && mark.running_time - kept[kept.size() - 2].running_time <= error) kept.pop_back();
    kept.push_back(mark);
  }
  marks_ = std::move(kept);
  return marks_;
}

}  // namespace holdfast
