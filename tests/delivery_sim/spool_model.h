// The spool as a forwarder sees it, in memory. spool_model.cc defines Spool's methods over it, after
// spool/engine/due.cc. A payload is a token whose allocation is counted until it is freed.
#pragma once

#include <algorithm>
#include <functional>
#include <set>

#include "spool/spool.h"
#include "tests/delivery_sim/scenario.h"

namespace holdfast::sim {

struct Amount {
  std::size_t records = 0, bytes = 0;
};

// The payloads that were read for this target and still exist, with their stored sizes.
Amount live_payloads(std::size_t target);
bool has_payload(const DueRecord& record);

class SpoolModel {
 public:
  using OnSettle = std::function<void(std::size_t target, const Settlement&)>;
  SpoolModel(const Scenario& scenario, OnSettle on_settle);

  Spool& spool() { return *spool_; }
  static TargetNumber number_of(std::size_t target) { return static_cast<TargetNumber>(target + 1); }

  void add(const Record& record, WallTime wall);
  // Returns whether any target was still waiting for it.
  bool expire(const Record& record);
  // Earlier records are no longer known to be unsent.
  void restart() { first_of_run_ = next_sequence(); }
  Amount waiting(std::size_t target) const { return queues_.at(target).waiting; }

  std::vector<DueRecord> due(TargetNumber target, Drain drain, DueCursor& cursor, Amount most);
  std::optional<Sequence> oldest_due(TargetNumber target);
  std::vector<RecordSummary> list(Sequence after, std::size_t limit);
  bool is_due(TargetNumber target, Sequence sequence);
  void settle(TargetNumber target, const Settlement& settlement);
  Sequence next_sequence() const { return accepted_.size() + 1; }
  std::uint64_t removals() const { return removals_; }

  // For messages from the hub, which need all three.
  std::function<void(DueRecord&)> on_due;
  std::function<void(Sequence)> on_expire;
  std::function<void()> on_sync;

 private:
  struct Queue {
    std::array<std::set<Sequence>, kPriorities> by_priority;
    std::vector<bool> handed_out;
    Amount waiting;

    bool remove(const Record& record);
    // Zero if there is none.
    Sequence next(Drain drain, const DueCursor& cursor) const;
  };

  static std::size_t index_of(TargetNumber target) { return static_cast<std::size_t>(target) - 1; }

  const Scenario& scenario_;
  const OnSettle on_settle_;
  std::vector<Queue> queues_;
  std::vector<WallTime> accepted_;
  Sequence first_of_run_ = 1;
  std::uint64_t removals_ = 0;
  std::unique_ptr<Spool> spool_;
};

}  // namespace holdfast::sim
