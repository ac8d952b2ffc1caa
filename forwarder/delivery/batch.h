// The records of one call of Target::deliver: takes them from the scheduler as the link has room, and applies each
// outcome when it is reported, so that a slow record is no barrier for others.
//
// Threads: one. The arguments outlive it.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "forwarder/delivery/drain_gate.h"
#include "forwarder/delivery/final_answers.h"
#include "forwarder/delivery/flight_limit.h"
#include "forwarder/delivery/scheduler.h"

namespace holdfast {

// So many outcomes are worth a call of take_settlements().
inline constexpr std::size_t kSettleTogether = 128;

class Batch {
 public:
  // Without `adapts_to_link`, only the window limits what is in flight.
  Batch(Backlog& backlog, Blame& blame, Scheduler& scheduler, const LinkGate& link, DrainGate& drain,
        const Target& target, bool adapts_to_link);

  // The view stays where it is until finish().
  std::span<const Delivery> deliveries() const { return deliveries_; }
  DueRecord& record_at(std::size_t place) { return entries_.at(place).attempt.pending->record; }
  // Adds the records that may go now. Errors are the spool's, which must know every settlement.
  // Small records that have been accepted are freed, and their places then show an empty record.
  Result<void> fill(Nanoseconds now);
  // How long the uplink's rate or the pace of a drain made the last fill() wait.
  std::optional<Nanoseconds> rate_wait() const { return rate_wait_; }

  // Returns false if that was known already.
  bool note_unsent(std::size_t place) { return !std::exchange(entries_.at(place).is_unsent, true); }
  // For transfers (D9), as in TransferControl.
  TransferControl::Grant admit_part(std::size_t place, std::size_t least, std::size_t most, std::size_t left);
  void end_part(std::size_t place, std::size_t granted, bool arrived);
  bool should_pause(Nanoseconds now) const;
  // Whether the transfers may give way to other work: they have had their turn, and none is urgent.
  bool may_give_way(Nanoseconds now) const;
  // Transfers pause for the rest of this batch.
  void give_way() { gives_way_ = true; }
  // While this is set, a gateway's batch does not get longer than any other, because other work waits for its end.
  void keep_short(bool keeps) { keeps_short_ = keeps; }
  void note_paused(std::size_t place) { entries_.at(place).is_unsent = true; }
  // A second outcome for a place changes nothing.
  void report(std::size_t place, const Outcome& outcome, Nanoseconds now);
  // Records without an outcome count against the target, whatever `result` says.
  void finish(const Result<void>& result, Nanoseconds now);

  // Called with the outcome that settles each copy of a refill.
  void on_copy_settled(std::function<void(RefillId, const Outcome&)> call) { on_copy_settled_ = std::move(call); }
  // Called for each record that joins the batch. One that gets an outcome leaves it again at once (D13).
  void screen_with(std::function<std::optional<Outcome>(DueRecord&)> call) { screen_ = std::move(call); }
  // Whether that has happened since finish(), which must then be called even if there are no deliveries.
  bool has_withheld() const { return has_withheld_; }
  std::size_t unsettled() const { return settlements_.size(); }
  std::vector<Settlement> take_settlements() { return std::exchange(settlements_, {}); }
  const FateCounts& fates() const { return fates_; }

 private:
  struct Entry {
    SendAttempt attempt;
    FlightLimit::Slot slot;
    Nanoseconds sent_at{0};
    std::optional<std::int64_t> retried_in{};  // the budget period, for a retry on a budget
    bool in_retry_share = false, is_unsent = false, is_reported = false;
    bool has_failed = false, is_charged = false;  // after leaving the device
    bool has_progressed = false, is_withheld = false;
    std::size_t lost_bytes = 0;  // in parts that did not arrive
  };
  struct Accepted {
    std::size_t place = 0, landed = 0;
  };

  std::size_t places() const;
  void release_accepted();
  bool takes(const TrackedRecord& pending, Nanoseconds now);
  bool admit(const TrackedRecord& pending, bool in_parts, Nanoseconds now);
  Result<void> stamp_admitted(TrackedRecord& pending, bool in_parts);
  void add(TrackedRecord& pending, const FlightLimit::Slot& slot, Nanoseconds now);
  void withhold_last(const Outcome& outcome, Nanoseconds now);
  void apply(std::size_t place, const Outcome& outcome, Nanoseconds now);
  void settle(const DueRecord& record, const Outcome& outcome);
  void settle_passed_requests(Nanoseconds now);
  bool fits_object(const TrackedRecord& pending) const;
  void judge_object(std::int64_t cost, bool is_cut, Nanoseconds now);
  std::int64_t account_for_waste(std::int64_t measured);

  Backlog& backlog_;
  Blame& blame_;
  Scheduler& scheduler_;
  const LinkGate& link_;
  DrainGate& drain_;
  const Target& target_;
  const bool adapts_to_link_;
  FlightLimit limit_;
  FinalAnswers final_answers_;

  std::vector<Entry> entries_;
  std::vector<Delivery> deliveries_;
  std::vector<Accepted> to_release_;
  TrackedRecord released_;       // stands in for each record that was freed
  std::size_t oldest_open_ = 0;  // every entry before it has its outcome
  std::size_t added_places_ = 0;
  std::uint64_t accepted_before_ = 0;
  std::size_t open_parts_ = 0;
  bool keeps_short_ = false;
  bool has_progressed_ = false;  // a part has arrived
  bool has_urgent_transfer_ = false, gives_way_ = false;
  bool has_ordinary_ = false;           // a record that is not urgent
  std::optional<Outcome> target_hold_;  // the one with the longest wait
  std::optional<Nanoseconds> rate_wait_;
  Nanoseconds next_urgent_pass_{0};
  std::vector<Settlement> settlements_;
  FateCounts fates_;
  std::function<void(RefillId, const Outcome&)> on_copy_settled_;
  std::function<std::optional<Outcome>(DueRecord&)> screen_;
  bool has_withheld_ = false;
};

}  // namespace holdfast
