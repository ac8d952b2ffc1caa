#include "spool/engine/records/removed_members.h"

#include <algorithm>

namespace holdfast {

void RemovedMembers::note(Sequence sequence, bool is_delivered) {
  constexpr std::size_t kMostDirectories = 512;  // 2 MiB; beyond that, the index answers
  Bits& bits = directories_[first_in_directory(sequence)];
  bits.removed.set(sequence % kDirectorySequences);
  if (is_delivered) bits.delivered.set(sequence % kDirectorySequences);
  if (directories_.size() > kMostDirectories) directories_.erase(directories_.begin());
}

Result<RemovedMembers::Delivered> RemovedMembers::was_delivered(Sequence sequence) {
  const auto noted = directories_.find(first_in_directory(sequence));
  if (noted != directories_.end() && noted->second.removed.test(sequence % kDirectorySequences))
    return noted->second.delivered.test(sequence % kDirectorySequences) ? Delivered::yes : Delivered::no;
  const auto index = catalog_.lock_index();
  const auto row = index->find(sequence);
  if (!row) return row.error();
  if (*row) return Delivered::no;
  const auto fate = index->fate_of(sequence);
  if (!fate) return fate.error();
  if (*fate == RecordFate::delivered) return Delivered::yes;
  // Above that sequence, `unknown` means that the record was requeued.
  const bool is_forgotten = *fate == RecordFate::unknown && sequence <= index->fates_unknown_until();
  const bool went_on = *fate == RecordFate::discarded && find_discard(sequence, std::nullopt);
  return is_forgotten || went_on ? Delivered::unknown : Delivered::no;
}

std::optional<Sequence> RemovedMembers::find_discard(Sequence sequence, std::optional<TargetNumber> target) const {
  const auto& all = reroutes_.all();
  const auto found = std::ranges::find_if(all, [&](const auto& entry) {
    return entry.to == TargetNumber{} && entry.from == target.value_or(entry.from) && sequence >= entry.first &&
           sequence <= entry.last;
  });
  return found == all.end() ? std::nullopt : std::optional(found->first);
}

}  // namespace holdfast
