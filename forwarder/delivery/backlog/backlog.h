// Keeps track of one target's pending records in bounded memory (D8), and reads them from the spool. A record is:
//
//   unread     beyond the cursor
//   ready      read, and waiting for its turn
//   in flight  with the target
//   parked     failed, or kept for a test; at most WindowOptions::held
//   dormant    the oldest of a held subject, between its tests; see DormantLanes
//   skipped    in a held lane, too large for the budget, or on a stick; the cursor goes back when that ends
//   queued     a message from the hub that waits for an earlier one; see MessageQueue
//   untracked  failed, and known only by a range of sequences; such records are read again in rounds
//
// Only ready records and those in flight have a payload. Threads: one. The arguments outlive it.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "forwarder/delivery/backlog/dormant_lanes.h"
#include "forwarder/delivery/backlog/fresh_share.h"
#include "forwarder/delivery/backlog/lane.h"
#include "forwarder/delivery/backlog/link_gate.h"
#include "forwarder/delivery/backlog/message_queue.h"
#include "forwarder/delivery/backlog/pending_pieces.h"
#include "forwarder/delivery/clock/clock_gate.h"
#include "forwarder/delivery/state/sent_records.h"
#include "spool/spool.h"

namespace holdfast {

struct BacklogOptions {
  TargetNumber number{};
  WindowOptions window;
  double fresh_share = 0;
  std::function<void(const DueRecord&)> on_read;
  std::function<Nanoseconds(const DueRecord&)> expire_after;
  bool joins_subjects = false;  // see Target::keep_subjects_in_order
  std::function<bool(const Envelope&)> is_relayed_request{};
};

class Backlog {
 public:
  // The order of sending: the priority if the target has order = "priority", then the sequence.
  using Place = std::pair<Priority, Sequence>;
  using Records = std::map<Place, TrackedRecord>;

  struct Reading {
    bool is_outage = false;    // new records cannot be sent now
    bool needs_few = false;    // one ordinary record is enough to test the target
    bool seeks_small = false;  // the test should be a small record, even if large ones fill the window
  };
  // The smallest and largest of the records that were skipped for the budget; zero if there are none.
  struct Sizes {
    std::size_t smallest = 0, largest = 0;
  };

  Backlog(Spool& spool, const Clock& clock, const LinkGate& link, const ClockGate& times, BacklogOptions options);

  const WindowOptions& window() const { return options_.window; }
  Place place_of(Mark mark) const { return {window().drain == Drain::priority ? mark.priority : 0, mark.sequence}; }
  // Whether keep_order applies: that of the target, or that of the device which has sent the record to this hub.
  bool keeps_order(const DueRecord& record) const { return window().keep_order || !record.shared_order.empty(); }
  bool has_ordered_records() const { return has_ordered_records_; }  // or has had them in this run
  const ClockGate& times() const { return times_; }
  bool waits_for_time() const;  // whether times() holds any record
  bool waits_for_hub_clock() const;
  Records& ready() { return ready_; }
  Records& parked() { return parked_; }
  Lanes& lanes() { return lanes_; }
  DormantLanes& dormant() { return dormant_; }
  MessageQueue& messages() { return messages_; }
  bool has_many_lanes() const { return lanes_.size() + dormant_.size() > kFewLanes; }
  Lane* lane_of(const DueRecord& record);  // dormant or not
  TrackedRecord* find_parked(const std::optional<Mark>& mark);
  bool sends_objects() const { return window().object_records > 0; }
  bool joins_subjects() const { return options_.joins_subjects; }
  Sequence next_sequence() const { return spool_.next_sequence(); }
  FreshShare* fresh() { return fresh_ ? &*fresh_ : nullptr; }
  const Records& in_flight() const { return in_flight_; }
  const std::set<Place>& retries_in_flight() const { return retries_in_flight_; }  // and tests that were parked
  bool batch_has_retries() const { return batch_has_retries_; }     // if not, every record in flight is untried
  std::size_t bytes_in_flight() const { return bytes_in_flight_; }  // without transfers
  // Whether the record would go in parts, and earlier transfers leave no space for it (D9).
  bool waits_for_transfers(const DueRecord& record) const;
  // Whether it is the closing piece of a large file whose other pieces are pending (D11).
  bool waits_for_pieces(const DueRecord& record);
  // Likewise, but also if it may go as the test of its lane.
  bool precedes_its_pieces(const DueRecord& record) const;
  // Whether it is a data piece, and it is the turn of later records (D11).
  bool yields(const DueRecord& record) const;
  std::string file_of_piece(Sequence sequence) const { return pieces_.file_of(sequence); }
  bool is_in_flight(const SubjectKey& subject) const { return subjects_in_flight_.contains(subject); }  // keep_order
  // Whether a ready record may go although its subject is in flight (D5).
  bool may_join(const TrackedRecord& pending) const;
  std::size_t untracked() const { return untracked_.ranges().empty() ? 0 : std::max<std::size_t>(untracked_count_, 1); }
  const Sizes& over_budget(bool urgent) const { return over_budget_sizes_.at(urgent ? 1 : 0); }
  bool skipped_record_fits() const;  // into the budget; the next read() returns to it
  bool waits_for_stick() const { return on_stick_.first != 0; }
  bool is_empty() const;
  // Whether the target has refused each pending record, or its subject. None then awaits a confirmation.
  bool has_only_refused();
  std::size_t window_bytes() const;
  // Whether the window is too full for new records of some priority, or of every priority.
  bool is_full() const { return room(window().records).priorities < kPriorities; }
  bool takes_nothing() const { return room(ordinary_limit_).priorities == 0; }
  bool has_unread() const { return has_unread_; }
  // Until the next read(), unread records may be due before those that are known.
  bool is_rewound() const { return is_rewound_; }
  bool seeks_small() const { return seeks_small_ && has_unread_; }
  // When read() will have to fetch a record for a retry or a test.
  Nanoseconds next_fetch() const;
  // Whether an urgent record has been read since the last call of take_urgent_news().
  bool has_urgent_news() const { return urgent_news_; }
  bool take_urgent_news() { return std::exchange(urgent_news_, false); }
  // Counts failed tests. A record's age in rounds earns it a turn.
  std::uint64_t round() const { return round_; }
  void next_round() { ++round_; }

  // These four read the spool, which must know every settlement. Errors are the spool's.
  Result<void> read(Reading reading, int turns);
  // Parks the target's newest record that may pass the earlier ones (D14), for a test.
  Result<void> fetch_newest();
  // Gives the record its payload. False if it has left, has expired or is left to a stick; it is then forgotten.
  Result<bool> load(TrackedRecord& pending);
  // Forgets the records that have expired, or were evicted, discarded, retargeted or settled by a receipt (R116).
  Result<void> forget_removed();

  void read_again(Sequence from);
  void drop_payloads();
  // The operator has stopped the delivery.
  void pause();
  // Skips a ready record if it does not fit into the budget. With keep_order it must be the first of its subject,
  // which it then blocks.
  bool skip_if_over_budget(TrackedRecord& pending);

  // Gives a loaded record its times for this target, directly before send().
  Result<void> stamp(TrackedRecord& pending);
  // The record stays at its address until release() or end_batch().
  void send(TrackedRecord& pending);
  // Ends its flight, and drops its payload. It is forgotten unless a copy is put back or parked.
  // Returns the argument for release().
  std::size_t land(TrackedRecord& pending);
  void release(std::size_t landed) { landed_.at(landed) = {}; }
  void note_settled(const DueRecord& record);
  void end_batch();
  // For a record that was not attempted, or whose failure says nothing about it.
  void put_back(TrackedRecord pending);
  void park(TrackedRecord pending);
  void park_ready(TrackedRecord& pending);
  // For a record that has failed. If it had joined an earlier one that is still pending, it is put back uncharged.
  bool put_back_if_joined(const TrackedRecord& pending);

  // Returns null if too many lanes are held. With keep_order it never does.
  Lane* hold_lane(const LaneKey& name);
  void release_lane(Lanes::iterator lane);
  // For a subject that the target refuses as a whole. Far more of these can be held.
  Lane* hold_subject(const DueRecord& record, bool has_delivered);
  // One of these two takes the refused record.
  void keep_in_subject(Lane& lane, TrackedRecord pending, bool was_untried);
  void keep_without_lane(const TrackedRecord& pending);
  // Whether an attempt of the record may have been forgotten there.
  bool was_refused_with_subject(Mark mark) const { return refused_with_subject_.contains(mark.position()); }
  // Whether read() must fetch that record before the lane's test.
  bool needs_newest(const Lane& lane) const;
  // Has no effect on a lane that must stay awake.
  void make_dormant(Lanes::iterator held, Nanoseconds until);
  RejectedRun* run_of(const DueRecord& record);  // of its subject; null if there is none
  // A record of a lane with a run was settled or removed, and is no longer parked. This may release the lane.
  void leave_run(Lanes::iterator held, Mark mark, bool was_blocking);
  // Call before any wait, during which the target may be repaired.
  void stop_passing_runs();
  // The target accepts records again. `from_outage`: it had failed as a whole.
  void note_recovery(bool from_outage);
  void kick_untracked() {
    untracked_pause_.skip(true);
    untracked_kicked_ = true;
  }

 private:
  static constexpr std::size_t kReturnTogether = 256;  // untracked records that are parked again at one time
  // Each choice visits the lanes that are awake, and each round trip can test all of them.
  static constexpr std::size_t kFewLanes = 32, kMostAwake = 160;
  static constexpr std::size_t kSubjectsPerHeld = 16;  // times WindowOptions::held; each takes about 1 KiB

  struct Usage {
    std::size_t records = 0, bytes = 0;
    std::size_t weight = 0;  // see weight()
  };
  struct Room {
    Priority priorities = 0;  // records below this priority may be read
    std::size_t records = 0, bytes = 0;
  };
  struct Skipped {
    Sequence first = 0;  // 0: none
    Nanoseconds since{0};
    std::uint64_t removals = 0, releases = 0;
    std::int64_t records = 0;
  };

  Room room(std::size_t ordinary_limit) const;
  Result<std::vector<DueRecord>> due(Drain drain, DueCursor& cursor, std::size_t records, std::size_t bytes);
  Result<std::optional<DueRecord>> first_due(DueCursor cursor);
  void drop_beyond_cursor();
  bool reads_only_urgent() const;
  Result<bool> read_in_order(bool may_be_many);
  Result<void> read_fresh(FreshShare& fresh, bool is_outage);
  bool passes_pieces() const;
  Result<void> read_behind_pieces();
  Result<void> fetch_for_lane(Lanes::iterator held, int& searches);
  bool needs_next(const Lane& lane) const;
  bool needs_oldest(const Lane& lane) const;
  Result<void> fetch_oldest(Nanoseconds now);
  Result<void> fetch_newest_of(Lane& lane);
  Nanoseconds untracked_at() const;
  Result<void> fetch_untracked();
  Result<void> fetch_next_message();
  void reconsider_skipped();
  Result<void> forget_lost_pieces();

  TrackedRecord describe(DueRecord&& record);
  bool is_tracked(Mark mark) const;
  void offer(DueRecord&& record);
  void place(TrackedRecord&& pending);
  void skip(Skipped& group, Sequence sequence);
  void keep_for_test(Lane& lane, TrackedRecord pending, bool is_newest);
  Result<std::optional<TrackedRecord>> find_newest_test();
  // Returns which record is the newest afterwards.
  Mark keep_as_newest(std::optional<Mark> newest, TrackedRecord pending);
  void drop_if_untried(Mark mark);
  std::size_t weight(const DueRecord& record) const;
  bool has_reduced_weight() const;
  void count(const TrackedRecord& pending, bool add);
  Records::iterator erase(Records::iterator at);
  void forget(TrackedRecord& pending);
  bool keeps_order(const LaneKey& lane) const { return window().keep_order || lane.name.ends_with(kOrderedLane); }
  Lane& add_lane(const LaneKey& name);
  std::size_t subjects_awake() const;
  void keep_behind(Lane& lane, TrackedRecord pending, bool was_untried);
  void note_newest(Lane& lane, const TrackedRecord& pending);
  void wake(DormantLanes::Woken woken);
  void wake_due(Nanoseconds now);
  void untrack_one();
  void untrack(Mark mark);
  void pause_untracked();
  void limit_payloads();

  Spool& spool_;
  const Clock& clock_;
  const LinkGate& link_;
  const ClockGate& times_;
  const BacklogOptions options_;
  const Sequence first_of_run_;

  bool has_ordered_records_ = options_.window.keep_order;
  DueCursor cursor_;
  std::optional<FreshShare> fresh_;
  bool has_unread_ = true, is_rewound_ = false, seeks_small_ = false, urgent_news_ = false;
  bool lacked_room_ = false;  // the last read left out some priorities
  std::size_t ordinary_limit_;
  std::uint64_t round_ = 0;

  Records ready_, in_flight_, parked_;
  std::vector<Records::node_type> landed_;  // the target may still look at them
  std::array<Usage, kPriorities> usage_{};  // of ready records and those in flight, by the first part of their place
  std::size_t bytes_in_flight_ = 0;
  bool batch_has_retries_ = false;
  std::array<std::size_t, 2> bytes_in_transfers_{};  // ordinary and urgent
  std::multiset<SubjectKey> subjects_in_flight_;
  std::set<SubjectKey> subjects_in_retry_;          // those of them whose record is a parked one
  Sequence put_back_until_ = 0, singly_until_ = 0;  // of joined records that have failed once, and twice
  std::set<Place> retries_in_flight_;
  std::optional<Mark> newest_;
  std::pair<Sequence, std::uint64_t> searched_newest_{};  // the spool's next sequence and the round at that time

  Lanes lanes_;
  DormantLanes dormant_;
  MessageQueue messages_;
  PendingPieces pieces_;
  Nanoseconds pieces_checked_at_{0};
  Sequence read_behind_pieces_ = 0;  // the last record that was looked at there
  std::size_t bytes_since_piece_ = 0;
  RangeSet refused_with_subject_;
  bool lacked_lanes_ = false;  // records of refused subjects are untracked
  Skipped over_budget_, on_stick_;
  std::array<Sizes, 2> over_budget_sizes_{};

  RangeSet untracked_;
  std::size_t untracked_count_ = 0;
  bool untracked_without_strikes_ = false, untracked_kicked_ = false;
  Pause untracked_pause_;
  std::uint64_t untracked_from_ = 0;  // the position at which the current round goes on; 0 between rounds
};

}  // namespace holdfast
