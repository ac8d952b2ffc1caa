#include "spool/engine/state/due_cache.h"

#include <algorithm>

namespace holdfast {

bool DueCache::Range::covers(Sequence sequence) const {
  return sequence > after && (complete || (!rows.empty() && sequence <= rows.back().sequence));
}

bool DueCache::Range::holds(Sequence sequence) const {
  return sequence > after && std::ranges::binary_search(rows, sequence, {}, &DueRow::sequence);
}

// Records usually leave behind the reader, which then loses nothing that it still needs.
void DueCache::Range::drop_through(Sequence sequence) {
  if (holds(sequence)) after = sequence;
}

std::optional<std::span<const DueRow>> DueCache::find(TargetNumber target, Priority priority, Sequence after,
                                                      std::size_t limit) const {
  const auto found = ranges_.find({target, priority});
  if (found == ranges_.end() || after < found->second.after) return std::nullopt;
  const Range& range = found->second;
  const std::span rest(std::ranges::upper_bound(range.rows, after, {}, &DueRow::sequence), range.rows.end());
  if (rest.size() < limit && !range.complete) return std::nullopt;
  return rest.first(std::min(limit, rest.size()));
}

void DueCache::store(TargetNumber target, Priority priority, Sequence after, std::size_t limit,
                     std::vector<DueRow> rows) {
  const bool complete = rows.size() < limit;
  ranges_[{target, priority}] = {after, std::move(rows), complete};
}

void DueCache::invalidate(const IndexChange& change) {
  std::erase_if(ranges_, [&](const auto& entry) {
    const Range& range = entry.second;
    return std::ranges::any_of(change.filed, [&](const IndexedRecord& record) {
      const auto [target, priority] = entry.first;
      const bool belongs = record.priority == priority && std::ranges::count(record.waiting, target) > 0;
      return belongs ? range.covers(record.sequence) : range.holds(record.sequence);
    });
  });
  for (auto& [key, range] : ranges_) {
    if (range.rows.empty()) continue;
    for (const auto& [target, sequence] : change.settled) {
      if (target == key.first) range.drop_through(sequence);
    }
    // From the highest down, so that the others usually need no search.
    for (auto left = change.left.rbegin(); left != change.left.rend(); ++left) range.drop_through(*left);
    for (const Sequence sequence : change.entombed) range.drop_through(sequence);
  }
}

}  // namespace holdfast
