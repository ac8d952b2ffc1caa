#include "forwarder/delivery/backlog/record_limit.h"

#include <algorithm>

namespace holdfast {

// With a cursor of its own, because the forwarder also reads out of order.
Result<void> RecordLimit::choose_through(Sequence sequence) {
  constexpr std::size_t kRecordsPerRead = 256, kBytesPerRead = std::size_t{1} << 20;
  while (chosen_.size() < most_ && !chosen_.contains(sequence)) {
    const auto before = cursor_.after;
    const auto next =
        spool_.due(target_, drain_, cursor_, std::min(most_ - chosen_.size(), kRecordsPerRead), kBytesPerRead);
    if (!next.ok()) return next.error();
    if (next->empty() && cursor_.after == before) break;
    for (const DueRecord& record : *next) {
      chosen_.insert(record.sequence);
      last_chosen_.at(record.priority) = std::max(last_chosen_.at(record.priority), record.sequence);
    }
  }
  return {};
}

Result<void> RecordLimit::apply(std::vector<DueRecord>& found, DueCursor& cursor) {
  const std::lock_guard lock(mutex_);
  for (const DueRecord& record : found) {
    if (Result<void> chosen = choose_through(record.sequence); !chosen.ok()) {
      // The caller must find these records again.
      for (const DueRecord& one : found)
        cursor.after.at(one.priority) = std::min(cursor.after.at(one.priority), one.sequence - 1);
      return chosen;
    }
    if (chosen_.size() == most_ && record.sequence > last_chosen_.at(record.priority))
      cursor.after.at(record.priority) = spool_.next_sequence() - 1;
  }
  std::erase_if(found, [&](const DueRecord& record) { return !chosen_.contains(record.sequence); });
  return {};
}

Result<bool> RecordLimit::is_reached() {
  const std::lock_guard lock(mutex_);
  if (chosen_.size() < most_) return false;
  for (auto next = chosen_.upper_bound(finished_through_); next != chosen_.end(); ++next) {
    const auto gone = spool_.no_longer_due(target_, {&*next, 1});
    if (!gone.ok()) return gone.error();
    if (gone->empty()) return false;
    finished_through_ = *next;
  }
  return true;
}

}  // namespace holdfast
