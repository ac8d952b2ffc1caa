// Carries records of one spool to one target: a step, not a loop. What goes when is the window's to say (window.h);
// this joins it to the spool, the target and the clock.
//
// A round: what is due is read, a target that was cut off is asked whether it is back, what may go is delivered, and
// exactly what the target reported is settled, while the delivery still runs; what that makes room for is read
// meanwhile, so that neither the disk nor the target waits for the other. What was not reported is tried again under
// the same key, for ever. Losing the process at any point costs a duplicate, nothing else.
//
// Threads: one calls step(); the others from any, at any time. Threads, sleeping and stopping are the appliance's. One
// forwarder's target that hangs holds its own step and nothing else; status() says since when.
// Ownership: spool, target and clock outlive it.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>

#include "forwarder/delivery/flight_limit.h"
#include "forwarder/delivery/link_gate.h"
#include "forwarder/delivery/sent_records.h"
#include "forwarder/delivery/window.h"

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
  std::shared_ptr<CarriedRecords> carried{};  // null unless its records can travel by stick
  bool by_stick_only = false;                 // the target is never called
  std::shared_ptr<SentRecords> sent{};        // null: only records of this run's journal are known to be unsent
  // The record expires no sooner than so long after it was accepted; zero if never. Must not use the payload.
  std::function<Nanoseconds(const DueRecord&)> expire_after{};
};

class Forwarder {
 public:
  // `seed` is that of the jitter: another for every box and target.
  Forwarder(Spool& spool, Target& target, const Clock& clock, ForwarderOptions options, std::uint64_t seed);
  ~Forwarder();

  // One round. Returns how long nothing will be to do, at most a minute; the caller sleeps no longer, and not on when
  // the spool's on_due or on_wake calls: a call that comes while a step runs is for the next sleep. Only the spool
  // fails, with `io`: this life is over. A target's failures are in the status.
  Result<Nanoseconds> step();

  // An operator's words; they count from the next step on, and end the sleep before it.
  void hold();    // nothing is read or delivered until resume
  void resume();  // and try now
  void kick();    // try now, whatever was to be waited for, except an uplink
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
  struct Sent {
    std::size_t bytes = 0;  // 0 once it is reported
    Nanoseconds at{0};
  };

  void obey();
  Result<Nanoseconds> wait_for_stick();
  Result<void> forget_removed();
  Result<void> recall(Nanoseconds now);
  Result<Nanoseconds> read_and_deliver();
  Result<bool> read(int turns);
  Result<bool> read_with(DueCursor& cursor, Window::Room room);
  Result<void> read_fresh();
  Admission admit(const DueRecord& record, bool scout);
  void note_report(std::size_t place, bool accepted, Nanoseconds now);
  std::span<const Delivery> note_sent(std::span<const Delivery> flight);
  Result<void> note_stall();
  bool flight_may_last() const;
  Nanoseconds until_contact() const;
  void contact();
  void probe(Nanoseconds now);
  Result<void> deliver();
  Result<void> go_on();
  Result<void> settle();
  Nanoseconds pause(const Error& error);
  void note_error(const Error& error);
  void note_target_error(const Error& error);
  void note_outcome(const Outcome& outcome);
  void publish();
  ForwarderState state_of(const WindowStatus& window) const;

  Spool& spool_;
  Target& target_;
  const Clock& clock_;
  const ForwarderOptions options_;
  Window window_;
  std::optional<LinkGate> gate_;  // for a target with uplinks
  FlightLimit flight_limit_;
  const Admit admit_ = [this](const DueRecord& record, bool scout) { return admit(record, scout); };
  Nanoseconds admitting_at_{0};           // saves reading the clock for each record
  std::vector<Sent> in_flight_;           // by place
  std::optional<Nanoseconds> rate_wait_;  // that the uplink last asked for, in this step
  bool sent_ = false;                     // anything, in this step
  std::size_t noted_ = 0;                 // the records of the flight that options_.sent knows of
  bool none_accepted_ = false;            // since the last flight began
  bool stalled_ = false;                  // likewise, and nothing else can be sent
  std::atomic<bool> finishing_ = false;
  bool held_ = false;
  bool settled_ = false;                      // something, in this step
  std::optional<Nanoseconds> trouble_began_;  // since something was settled
  std::function<void()> wake_;
  std::atomic<bool> window_full_ = false;
  std::atomic<std::uint64_t> removals_seen_ = 0;  // Spool::removals() when the window was last checked
  std::uint64_t receipts_seen_ = 0;               // likewise, CarriedRecords::receipts()
  bool waits_for_stick_ = false;
  bool reached_;
  Nanoseconds heard_at_;  // the last accepted record or successful contact
  Wait contact_;  // for the next attempt at a first contact
  std::mt19937_64 random_;
  std::map<std::string_view, std::string> details_;  // the latest for each code

  mutable std::mutex mutex_;  // of what follows
  bool hold_ordered_ = false;
  bool kick_ordered_ = false;
  ForwarderStatus status_;
};

}  // namespace holdfast
