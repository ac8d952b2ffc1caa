#include "forwarder/delivery/backlog/dormant_lanes.h"

#include <algorithm>

namespace holdfast {
namespace {

// If the link is too slow for all tests, a lane that is overdue by so much is as good as one of the rank above.
constexpr Nanoseconds kWaitPerRank = std::chrono::hours(1);

}  // namespace

void DormantLanes::enqueue(Entries::iterator at) {
  Entry& entry = at->second;
  entry.rank = entry.lane.rank();
  entry.records = entry.lane.skipped() + (entry.oldest.was_skipped ? 0 : 1);
  entry.total->records += entry.records;
  queues_.at(entry.rank).emplace(std::pair(entry.due, entry.oldest.record.sequence), at);
}

void DormantLanes::dequeue(const Entry& entry) {
  entry.total->records -= entry.records;
  queues_.at(entry.rank).erase({entry.due, entry.oldest.record.sequence});
}

void DormantLanes::add(LaneKey name, Lane lane, TrackedRecord oldest, Nanoseconds due) {
  auto total = std::ranges::find_if(
      totals_, [&](const Total& one) { return std::ranges::equal(*one.causes, *lane.causes(), &WaitCause::is_same); });
  if (total == totals_.end()) total = totals_.insert(total, {lane.causes()});
  oldest.failures.causes = total->causes;  // one copy of the texts
  lane.note_causes(total->causes);
  ++total->lanes;
  if (lane.is_blocked()) ++total->blocked;
  const auto [at, is_new] = entries_.emplace(std::move(name), Entry{std::move(lane), std::move(oldest), due, total});
  CHECK(is_new);
  enqueue(at);
}

Lane* DormantLanes::find(const DueRecord& record) {
  const auto at = find_subject(entries_, record);
  return at == entries_.end() ? nullptr : &at->second.lane;
}

void DormantLanes::refresh(const DueRecord& record) {
  const auto at = find_subject(entries_, record);
  if (at == entries_.end()) return;
  Entry& entry = at->second;
  dequeue(entry);
  if (is_urgent(record) || entry.lane.rank() < entry.rank) entry.due = std::min(entry.due, entry.lane.test_at());
  enqueue(at);
}

void DormantLanes::skip_waits(bool by_operator) {
  for (auto at = entries_.begin(); at != entries_.end(); ++at) {
    Entry& entry = at->second;
    dequeue(entry);
    entry.lane.pause().skip(by_operator);
    entry.oldest.failures.skip_wait(by_operator);
    entry.due = entry.lane.test_at();
    enqueue(at);
  }
}

Nanoseconds DormantLanes::next_due() const {
  Nanoseconds next = kNever;
  for (const auto& queue : queues_) {
    if (!queue.empty()) next = std::min(next, queue.begin()->first.first);
  }
  return next;
}

DormantLanes::Woken DormantLanes::take_next(Nanoseconds now) {
  const auto order = [&](const auto& queue) {
    if (queue.empty()) return std::pair(true, kNever);
    const Entry& entry = queue.begin()->second->second;
    return std::pair(entry.due > now, entry.due + static_cast<int>(entry.rank) * kWaitPerRank);
  };
  return take(std::ranges::min_element(queues_, {}, order)->begin()->second);
}

DormantLanes::Woken DormantLanes::take(Entries::iterator at) {
  auto node = entries_.extract(at);
  Entry& entry = node.mapped();
  dequeue(entry);
  if (entry.lane.is_blocked()) --entry.total->blocked;
  if (--entry.total->lanes == 0) totals_.erase(entry.total);
  return {std::move(node.key()), std::move(entry.lane), std::move(entry.oldest)};
}

}  // namespace holdfast
