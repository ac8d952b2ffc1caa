// Decides how fast records may go to a broker (D15). Times are monotonic.
//
// Threads: the forwarder's, except for finish_by(). The link outlives it.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <utility>

#include "forwarder/delivery/backlog/link_gate.h"
#include "forwarder/delivery/state/tracked_record.h"
#include "forwarder/drain_pace.h"

namespace holdfast {

class DrainGate {
 public:
  // Returns the number of the target's pending records. If it is empty, nothing is delayed.
  using CountPending = std::function<std::uint64_t()>;

  DrainGate(CountPending count_pending, const LinkGate& link) : count_pending_(std::move(count_pending)), link_(link) {}

  // The backlog should be gone by then.
  void finish_by(Nanoseconds time) { finish_by_ = time; }

  // Zero if the record may go now.
  Nanoseconds wait(const TrackedRecord& pending, Nanoseconds now);
  // Follows a wait() of zero for the same record.
  void note_sent(const TrackedRecord& pending, Nanoseconds now);
  // The broker has refused it, so it is in no subscriber's queue.
  void note_refused() { pace_.refund(); }
  // The records a second, while they hold a backlog back.
  std::optional<double> limit(Nanoseconds now) const;

 private:
  double rate_for(const TrackedRecord& pending, Nanoseconds now);

  const CountPending count_pending_;
  const LinkGate& link_;
  DrainPace pace_;
  std::atomic<Nanoseconds> finish_by_{Nanoseconds::min()};
  double rate_ = DrainPace::kLeastRate;
  std::uint64_t pending_ = 0;
  std::optional<Nanoseconds> counted_at_, delayed_at_;
};

}  // namespace holdfast
