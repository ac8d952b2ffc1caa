// One target's share of D10: when its records wait for the true time, and when its upstream is asked for it. Also
// the deadlines of messages from the hub (M4).
//
// Threads: the forwarder's. The target and the clock outlive it. Errors are those of Timekeeper.
#pragma once

#include <memory>

#include "forwarder/date_source.h"
#include "forwarder/delivery/clock/timekeeper.h"
#include "forwarder/reporting_target.h"

namespace holdfast {

class ClockGate final : private TimeListener {
 public:
  // The kernel does not announce that its clock is synchronised.
  static constexpr Nanoseconds kPollEvery = std::chrono::milliseconds(500);

  // Without `times`, it changes nothing. Without `downlink`, messages from a hub wait for ever.
  ClockGate(std::shared_ptr<Timekeeper> times, Nanoseconds wait, TargetNumber number, Target& target,
            const Clock& clock, std::shared_ptr<Downlink> downlink = nullptr);
  ~ClockGate() override;
  ClockGate(const ClockGate&) = delete;
  ClockGate& operator=(const ClockGate&) = delete;

  // Until the target has been reached, a plan may choose a record that must wait, but a batch may not take it.
  enum class Purpose : std::uint8_t { plan, batch };
  Result<void> refresh(Purpose purpose);
  bool is_holding() const { return is_holding_; }
  bool holds(const TrackedRecord& pending) const {
    return (is_holding_ && would_gain(pending)) || lacks_hub_clock(pending);
  }
  std::optional<Nanoseconds> waits_until() const { return waits_until_; }

  // Needs the headers. It asks for the hub's clock if that is needed.
  std::optional<Nanoseconds> deadline_of(const DueRecord& record) const;
  bool lacks_hub_clock(const TrackedRecord& pending) const { return pending.deadline && !hub_offset_; }
  // Never earlier than the truth. Nanoseconds::min() while it is unknown.
  Nanoseconds hub_time() const { return hub_offset_ ? clock_.monotonic() + *hub_offset_ : Nanoseconds::min(); }
  // The monotonic time from which no attempt may begin.
  Nanoseconds late_at(const TrackedRecord& pending) const {
    return pending.deadline && hub_offset_ ? *pending.deadline - *hub_offset_ : kNever;
  }

  // Whether contact() must precede a batch that begins with this record.
  bool needs_contact(const TrackedRecord& first) const;
  // As Target::contact(), but it asks the server for its date if that is wanted.
  Result<void> contact(Target& target);
  // Whether a contact would ask a gateway for the time.
  bool wants_time() const override;
  // Whether this boot lacks the time, and a contact would ask for it.
  bool seeks_time() const { return wants_time() && times_->expects_fix(); }
  // Whether the target counts as reached after that contact. Its wait then begins.
  Result<bool> note_contact(const Result<void>& result);

  Result<void> stamp(DueRecord& record) const { return times_ ? times_->stamp(number_, record) : Result<void>(); }
  void note_outcome(const DueRecord& record, const Outcome& outcome, bool is_unsent) const;
  void note_stall() const;
  std::optional<Nanoseconds> age_of(const DueRecord& record) const;
  bool is_of_this_boot(const DueRecord& record) const { return times_ && times_->is_of_this_boot(record.accepted_in); }

 private:
  bool would_gain(const TrackedRecord& pending) const;
  bool wants_date() const;
  Nanoseconds next_ask_pause();
  bool trusts_clock() const override { return times_->trusts_clock(); }
  void note_time(std::optional<Nanoseconds> time, Nanoseconds round_trip) override;

  const std::shared_ptr<Timekeeper> times_;
  const Nanoseconds wait_;
  const TargetNumber number_;
  TimeTellingTarget* const gateway_;  // null for other targets
  const DateSource dates_;
  const Clock& clock_;
  const std::shared_ptr<Downlink> downlink_;
  std::optional<Nanoseconds> hub_offset_;  // as of the last refresh()
  bool awaits_contact_ = false, is_holding_ = false;
  std::optional<Nanoseconds> waits_until_;
  Nanoseconds ask_at_{0}, ask_pause_{0};
  bool was_slow_ = false;  // the last answer took too long, and the question is repeated at once
};

}  // namespace holdfast
