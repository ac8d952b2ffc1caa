// The part of Backlog that keeps runs of rejected records in order (D5).
#include <algorithm>

#include "forwarder/delivery/backlog/backlog.h"

namespace holdfast {

void Backlog::leave_run(Lanes::iterator held, Mark mark, bool was_blocking) {
  Lane& lane = held->second;
  if (was_blocking) lane.unblock();
  if (lane.run()->oldest != mark) return;
  const auto is_in_lane = [&](const auto& entry) {
    return !entry.second.was_passed && lane_of(entry.second.record) == &lane;
  };
  const auto next = std::ranges::find_if(
      parked_, [&](const auto& entry) { return RejectedRun::is_member(entry.second) && is_in_lane(entry); });
  const Sequence gap = lane.run()->first_untracked;
  if (next != parked_.end() && next->second.record.sequence < gap) {
    lane.run()->oldest = next->second.mark();
    return;
  }
  lane.end_run();
  if (gap == RejectedRun::kAllTracked) return;
  // The next member is known only to the spool, so the rest of the subject is read again, in order.
  for (Priority priority = 0; priority < kPriorities; ++priority)
    untracked_.erase({Mark{gap, priority}.position(), Mark{next_sequence(), priority}.position()});
  read_again(gap);
  std::erase_if(parked_, [&](const auto& entry) {
    if (!is_in_lane(entry)) return false;
    read_again(entry.second.record.sequence);
    return true;
  });
  release_lane(held);
}

void Backlog::stop_passing_runs() {
  if (!has_ordered_records_) return;
  for (auto& [name, lane] : lanes_) {
    if (lane.run()) lane.run()->passable_before = 0;
  }
}

RejectedRun* Backlog::run_of(const DueRecord& record) {
  const Lane* lane = keeps_order(record) ? lane_of(record) : nullptr;
  return lane != nullptr ? lane->run() : nullptr;
}

}  // namespace holdfast
