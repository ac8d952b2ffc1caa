// Held subjects between their tests, each with its oldest record but no payload. No step visits them, so thousands cost
// no time (D8). Pure; times are monotonic.
#pragma once

#include <array>
#include <list>
#include <map>
#include <utility>

#include "forwarder/delivery/backlog/lane.h"

namespace holdfast {

class DormantLanes {
 public:
  struct Woken {
    LaneKey name;
    Lane lane;
    TrackedRecord oldest;
  };
  // Of the lanes that wait for the same causes.
  struct Total {
    SharedCauses causes;
    std::size_t lanes = 0, blocked = 0;
    std::uint64_t records = 0;
  };

  bool empty() const { return entries_.empty(); }
  std::size_t size() const { return entries_.size(); }
  const std::list<Total>& totals() const { return totals_; }
  Nanoseconds next_due() const;

  // The lane must have causes.
  void add(LaneKey name, Lane lane, TrackedRecord oldest, Nanoseconds due);
  Lane* find(const DueRecord& record);
  // Call after the record has been skipped in its lane, whether or not that is dormant.
  void refresh(const DueRecord& record);
  // As Blame::skip_waits().
  void skip_waits(bool by_operator);
  // The lane must be dormant.
  Woken take(const DueRecord& record) { return take(entries_.find(subject_lane(record))); }
  // The one to test next. There must be one, but it need not be due.
  Woken take_next(Nanoseconds now);

 private:
  struct Entry {
    Lane lane;
    TrackedRecord oldest;
    Nanoseconds due{0};
    std::list<Total>::iterator total;
    std::size_t rank = 0;       // of its queue
    std::uint64_t records = 0;  // in its total
  };
  using Entries = LaneMap<Entry>;

  void enqueue(Entries::iterator at);
  void dequeue(const Entry& entry);
  Woken take(Entries::iterator at);

  Entries entries_;
  std::array<std::map<std::pair<Nanoseconds, Sequence>, Entries::iterator>, Lane::kRanks> queues_;
  std::list<Total> totals_;
};

}  // namespace holdfast
