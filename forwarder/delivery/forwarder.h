// Delivers the records of one spool to one target. RULES.md says what goes when; this joins the parts that decide it to
// the spool, the target and the clock:
//
//   Backlog    what is pending          Scheduler  what goes next, or why nothing does
//   Blame      what failures mean       Batch      what is in flight, and its outcomes
//   LinkGate   what the uplinks allow   ClockGate  what waits for the true time
//   DownloadGate  when a gateway is asked for messages
//   DrainGate  how fast a backlog may go
//   Contacts   when the target is contacted without a record
//   MessageResults  what becomes of those messages at a local target
//
// A step reads, asks the scheduler for a plan and carries it out. Exactly what the target reports is settled, while the
// delivery still runs. Everything else is sent again under the same key, so a crash costs only duplicates.
//
// Threads: one calls step(); the other methods may be called from any. A target that hangs blocks only its own step.
// The spool, the target and the clock outlive it.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <set>

#include "forwarder/delivery/batch.h"
#include "forwarder/delivery/contacts.h"
#include "forwarder/delivery/download_gate.h"
#include "forwarder/delivery/message_results.h"
#include "forwarder/refill.h"
#include "forwarder/reporting_target.h"

namespace holdfast {

struct ForwarderOptions {
  TargetNumber number{};
  std::string name;
  WindowOptions window;
  bool contact_at_start = false;  // even if no record is pending
  std::function<void(const DueRecord&)> on_read{};  // called for each record before it can be delivered
  bool adapt_to_link = false;                       // see FlightLimit
  double fresh_share = 0;                           // see FreshShare; 0: records go in order
  std::shared_ptr<TargetLink> link{};               // null: the target may always send
  std::optional<Nanoseconds> heartbeat{};  // Target::contact() is called after so long without a response
  // Asked after a kick. If it is true, a ReportingTarget is contacted even without a record.
  std::function<bool()> has_unreported_loss{};
  // May be empty. A kick sends a report unless the link has a budget; then only after a delivery, or if this is true.
  std::function<bool()> is_report_due{};
  std::shared_ptr<CarriedRecords> carried{};  // null unless its records can travel by stick
  bool by_stick_only = false;                 // the target is never called
  std::shared_ptr<SentRecords> sent{};        // null: only records of this run's journal are known to be unsent
  // The record expires no sooner than so long after it was accepted; zero if never. Must not use the payload.
  std::function<Nanoseconds(const DueRecord&)> expire_after{};
  std::function<void(bool)> on_working{};  // called with true before it uses the target, and with false afterwards
  std::function<void(const DueRecord&, const Outcome&, RetryCharge)> on_rejected{};  // final or not; must not wait
  FindPastRejections past_rejections{};
  ForwarderStatus before_reload{};  // of the same target, if its settings are unchanged
  std::shared_ptr<Timekeeper> times{};  // null: records keep the times of their frames
  Nanoseconds clock_wait{0};
  std::shared_ptr<Downlink> downlink{};  // null unless the device takes messages from a hub
  bool fetches_messages = false;         // for that downlink; only a ReportingTarget can
  std::shared_ptr<TargetRefills> refills{};  // null unless the spool keeps delivered records
  // With keep_order: such records have one order for each source, whatever their subjects (D5). May be empty.
  std::function<bool(const Envelope&)> is_relayed_request{};
  // May be empty. If it returns true for a failed record, its source sends a replacement, and it is settled (D11).
  std::function<bool(const DueRecord&, const Outcome&)> is_taken_over{};
  // May be empty. Completes a record before each attempt. If it returns a rejection or a hold of the subject, that is
  // the attempt's outcome, and the target does not get the record (D13).
  std::function<std::optional<Outcome>(DueRecord&)> screen{};
  // May be empty. Hides credentials in the text of the target's response, before that is kept.
  std::function<void(std::string&, const Envelope&)> mask_words{};
  DrainGate::CountPending count_pending{};  // set only if records must be paced (D15)
};

class Forwarder : private TransferControl {
 public:
  // `seed` is that of the jitter: another for every box and target.
  Forwarder(Spool& spool, Target& target, const Clock& clock, ForwarderOptions options, std::uint64_t seed);
  ~Forwarder() override;

  // One round. Returns how long nothing will be to do, at most a minute; the caller sleeps no longer, and not on when
  // the spool's on_due or on_wake calls: a call that comes while a step runs is for the next sleep. Only the spool
  // fails, with `io`: this life is over. A target's failures are in the status.
  Result<Nanoseconds> step();
  // How long the sleep after that step may be on an idle device (LinkGate::kIdlePollEvery). Only polling is delayed.
  // For the thread that calls step().
  Nanoseconds idle_sleep() const { return idle_sleep_; }

  // An operator's words; they count from the next step on, and end the sleep before it.
  void hold();    // nothing is read or delivered until resume
  void resume();  // and try now
  void kick();    // try now, whatever was to be waited for, except an uplink
  void hurry();   // ends gathering and backoffs, but no wait that a record has earned or the target has asked for
  void ask_for_report() { contacts_.ask_for_report(clock_.monotonic()); }  // the next kick sends one even on a budget
  void finish_within(Nanoseconds time) { drain_.finish_by(clock_.monotonic() + time); }  // D15
  void finish() { finishing_ = true; }  // the owner is about to stop: the flight in progress should end soon
  // Set before the first step.
  void on_wake(std::function<void()> wake) { wake_ = std::move(wake); }
  // False between steps while the window is full, and none of its records can have been removed from the spool: a new
  // record is then no reason to wake up. Any thread.
  bool wants_records() const { return !window_full_ || spool_.removals() != removals_seen_; }
  // A delivery in progress returns soon.
  void interrupt() { target_.interrupt(); }

  ForwarderStatus status() const;

 private:
  void obey();
  Result<Nanoseconds> wait_for_stick();
  Result<Nanoseconds> advance();
  Result<void> forget_removed();
  Result<void> read(int turns);
  Result<void> make_plan();
  bool has_refill() const { return options_.refills && options_.refills->has_work(); }
  Result<bool> advance_refill();
  ContactLink contact_link() const;
  Result<bool> contact_before_records(const DownloadGate::Request& download);
  bool contact();
  bool contact_on_credit();
  void fetch(const DownloadGate::Request& request);
  bool probe();
  Result<void> contact_for_time();
  Result<void> deliver();
  Result<void> settle_batch();
  std::optional<Outcome> screen(DueRecord& record);
  std::span<const Delivery> grow();
  void report(std::size_t place, const Outcome& outcome);
  void note_settled_copy(RefillId refill, const Outcome& outcome);
  Grant admit_part(std::size_t place, std::size_t least, std::size_t most, std::size_t left) override {
    return batch_.admit_part(place, least, most, left);
  }
  void end_part(std::size_t place, std::size_t granted, bool arrived) override {
    batch_.end_part(place, granted, arrived);
  }
  bool should_pause() override;
  void note_paused(std::size_t place) override { batch_.note_paused(place); }
  void sync_outcomes() override;
  Result<void> catch_up();
  void note_sent(std::size_t first_place);
  Result<void> note_stall();
  Result<void> settle();
  Result<void> sync_requests();
  void withdraw_fault();
  void note_error(const Error& error);
  void note_target_error(const Error& error);
  void note_outcome(const Outcome& outcome);
  ForwarderState state_of(const WindowStatus& window) const;
  void inherit_failures();
  bool keeps_inherited(ForwarderState state);
  void publish();

  Spool& spool_;
  Target& target_;
  const Clock& clock_;
  const ForwarderOptions options_;
  LinkGate link_;
  ClockGate times_;
  Backlog backlog_;
  Blame blame_;
  Scheduler scheduler_;
  DrainGate drain_{options_.count_pending, link_};
  Batch batch_;
  DownloadGate downloads_;
  MessageResults messages_{spool_, options_.number, backlog_, blame_, options_.downlink.get()};
  std::uint64_t orders_reviewed_ = 0;  // Contacts::orders_seen() when the hub's messages were last looked up
  ReportingTarget* const reporter_ = dynamic_cast<ReportingTarget*>(&target_);  // null for other targets
  Contacts contacts_;
  std::mt19937_64 random_;
  std::function<void()> wake_;

  Plan plan_;  // the latest; its record is valid only until something is sent or read
  bool held_ = false, waits_for_stick_ = false;
  bool sent_ = false, settled_ = false;  // anything, in this step
  bool planned_ = false;                 // this step has ended with a current plan
  bool none_accepted_ = false;           // since the last batch began
  bool stalled_ = false;                 // likewise, and nothing else can be sent
  Result<void> spool_result_;            // the first failure of the spool during a batch
  Nanoseconds read_at_{0}, idle_sleep_{0};
  std::optional<Nanoseconds> delivered_at_;
  std::optional<Nanoseconds> request_settled_at_;    // of a relay, until that is durable
  std::optional<Nanoseconds> trouble_began_;         // since something was settled
  WaitCauses target_causes_;                         // of the last failure of the whole target
  std::optional<std::set<Sequence>> to_retry_;       // while the status is inherited: a record for each cause
  std::uint64_t receipts_seen_ = 0;                  // CarriedRecords::receipts() when the backlog was last checked
  std::atomic<std::uint64_t> removals_seen_ = 0;     // likewise, Spool::removals()
  bool removed_in_flight_ = false;                   // possibly: the check leaves out the records in flight
  std::atomic<bool> window_full_ = false, finishing_ = false;
  std::atomic<bool> hold_ordered_ = false, kick_ordered_ = false, hurry_ordered_ = false;

  mutable std::mutex mutex_;  // of what follows
  ForwarderStatus status_;
  std::optional<double> drain_limit_;
  Nanoseconds gathered_at_ = kNever;  // see status()
};

}  // namespace holdfast
