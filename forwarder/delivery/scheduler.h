// Decides what one target is sent next, or why it must wait and for how long. RULES.md has the rules. It does no I/O;
// times are monotonic. The backlog, the blame and the link outlive it.
#pragma once

#include <optional>
#include <set>
#include <utility>

#include "forwarder/delivery/blame.h"
#include "forwarder/delivery/state/past_rejections.h"

namespace holdfast {

struct Plan {
  TrackedRecord* first = nullptr;    // send, beginning with this record
  bool probes = false;               // ask the target whether it is back, before any record
  Nanoseconds until = kNever;        // with neither: when to ask again
  LinkWait reason = LinkWait::none;  // with none, `until` is that of a retry
  Nanoseconds gathered_at = kNever;  // with LinkWait::gathering
};

class Scheduler {
 public:
  Scheduler(Backlog& backlog, Blame& blame, const LinkGate& link, FindPastRejections past)
      : backlog_(backlog), blame_(blame), link_(link), past_(std::move(past)) {}

  // Between batches.
  Plan plan(Nanoseconds now);
  // The record that should join the batch now, if any. It may need Backlog::load().
  TrackedRecord* next(Nanoseconds now) { return choose(now).pending; }
  void note_sent(const TrackedRecord& pending);
  // Call when a waiting record may have become due for another reason than the time.
  void reconsider() { retry_at_ = Nanoseconds(0); }
  // Sends what is pending without gathering.
  void flush() {
    is_draining_ = true;
    gathered_before_ = backlog_.next_sequence();
  }
  // Whether the next test should be able to use the newest record.
  bool wants_newest(Nanoseconds now) const;

  // Whether a failure of the record's next attempt counts against the retry share (D4).
  bool uses_retry_share(const TrackedRecord& pending) const;
  bool fits_retry_share(const TrackedRecord& pending, const std::optional<RetryShare>& share) const;
  Nanoseconds own_wait(const TrackedRecord& pending) const;
  // What a third or later rejection of the record would take from that share.
  RetryCharge retry_charge(const DueRecord& record) const;

 private:
  struct Choice {
    TrackedRecord* pending = nullptr;
    bool has_retry = false;  // a parked record is due, whether or not it was chosen
    Nanoseconds until = kNever;
  };

  template <typename Visit>
  void for_each_head(Visit visit);
  Choice choose(Nanoseconds now);
  TrackedRecord* first_ready(Nanoseconds now);
  TrackedRecord* first_ready_where(Nanoseconds now, std::optional<bool> fresh, bool passes_pieces = false);
  Choice choose_waiting(Nanoseconds now);
  Choice best_waiting(Nanoseconds now, const std::set<Sequence>& left_out);
  Choice in_place_of(TrackedRecord& pending, Nanoseconds now);
  std::optional<Choice> earlier_than(const TrackedRecord& newest, Nanoseconds now);
  bool has_successor(const TrackedRecord& pending) const;
  const TrackedRecord* just_failed() const;
  const TrackedRecord* follower_of_failure() const;
  bool is_free_to_go(const TrackedRecord& pending, const Lane* lane, const std::optional<RetryShare>& share) const;
  Nanoseconds allowed_after_failure_at(const TrackedRecord& pending, const Lane* lane,
                                       const std::optional<RetryShare>& share) const;
  Nanoseconds allowed_at(const TrackedRecord& pending, const Lane* lane, const std::optional<RetryShare>& share) const;
  Nanoseconds allowed_in_run_at(const TrackedRecord& pending, const Lane& lane,
                                const std::optional<RetryShare>& share) const;
  bool can_afford(const TrackedRecord& pending, const std::optional<RetryShare>& share) const;
  Nanoseconds end_of_waits(const TrackedRecord& pending, const Lane* lane) const;
  std::int64_t test_cost(const TrackedRecord& pending, const Lane* lane) const;
  std::uint64_t turn_of(const TrackedRecord& pending, const Lane* lane) const;
  bool waits_for_oldest(const TrackedRecord& pending, const Lane& lane, const std::optional<RetryShare>& share) const;
  Choice choose_for_failed_object(Nanoseconds now);
  void make_lanes_dormant(Nanoseconds now);
  Nanoseconds gather_until(Nanoseconds age, Nanoseconds now);
  Nanoseconds gathered_for_link_at(Nanoseconds now);
  Nanoseconds gathered_for_target_at(Nanoseconds now);
  LinkWait reason_for_silence();
  bool has_spent_retries(const DueRecord& record) const;
  bool park_if_rejected_before(TrackedRecord& pending);

  Backlog& backlog_;
  Blame& blame_;
  const LinkGate& link_;
  const FindPastRejections past_;  // may be empty
  Nanoseconds planned_at_{0};
  bool is_draining_ = false;       // gathering has ended, until nothing is ready
  bool is_gathering_ = false;      // for the target's `gather`: only retries may go
  Sequence gathered_before_ = 0;   // that wait has ended for earlier records
  Nanoseconds retry_at_{0};        // no parked record is due before
  Nanoseconds ready_at_ = kNever;  // when a ready record that waits for an earlier one (D14) must be looked at again
  std::int64_t retry_credit_ = 0;  // bytes; retries and first attempts share the link equally
  bool competes_ = false;          // the chosen ready record was picked by its share, against one of the other kind
};

}  // namespace holdfast
