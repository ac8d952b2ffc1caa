// What a target's link allows now, and when its connection is closed. A target without uplinks may always send.
//
// Threads: the forwarder's. The target and the clock outlive it.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>

#include "forwarder/delivery/state/carried_records.h"
#include "forwarder/resumable_target.h"
#include "forwarder/send_queue.h"
#include "forwarder/uplink/target_link.h"

namespace holdfast {

class LinkGate {
 public:
  // Uplinks open and routes change without notice, so a forwarder sleeps no longer than this.
  static constexpr Nanoseconds kPollEvery = std::chrono::seconds(1);
  // On an idle device, whose forwarders are woken for commands and for changes of the network.
  static constexpr Nanoseconds kIdlePollEvery = std::chrono::seconds(5);

  // `link` and `carried` may be null.
  LinkGate(std::shared_ptr<TargetLink> link, Target& target, const Clock& clock,
           std::shared_ptr<CarriedRecords> carried);

  // Call at the start of a step. Returns whether the link has changed so that a failed attempt should be repeated now.
  bool choose_uplink();
  // The target has sent, or is about to.
  void note_activity() { active_at_ = clock_.monotonic(); }
  // Call at the end of a step.
  void close_if_idle();

  TargetLink* uplinks() const { return link_.get(); }
  bool is_open() const { return !link_ || choice_.uplink != nullptr; }
  bool is_metered() const { return choice_.uplink != nullptr && choice_.access.metered; }
  const UplinkAccess& access() const { return choice_.access; }
  const LinkStatus& status() const { return status_; }

  ResumableTarget* resumable() const { return resumable_; }  // null for other targets
  bool goes_in_parts(std::size_t bytes) const { return resumable_ != nullptr && resumable_->goes_in_parts(bytes); }

  // For a record of this stored size. One that goes in parts needs only enough to make progress (D9).
  BudgetFit fit(std::size_t bytes, bool urgent) const;
  // Whether a part may be sent, of a record that still needs `left` bytes.
  bool fits_part(std::size_t bytes, std::size_t left, bool urgent) const;
  // Calls `ask` at the expense of the budget's next period, if an uplink lends that now (D10). `ask` returns whether
  // the target has responded. Returns whether it was called; the step must then end, because the uplink has changed.
  bool lend_time_request(const std::function<bool()>& ask);
  void forget_time_requests() { time_request_at_ = time_request_pause_ = Nanoseconds(0); }
  // The least that the budget must have left for that record.
  std::int64_t needed(std::size_t bytes) const;
  std::int64_t whole_cost(std::size_t bytes) const {
    return link_ ? link_->cost(bytes) : static_cast<std::int64_t>(bytes);
  }
  // What a failed attempt would waste on the link. The parts that arrive are not wasted.
  std::int64_t cost(std::size_t bytes) const {
    return whole_cost(goes_in_parts(bytes) ? std::min(bytes, kLargeRecordBytes) : bytes);
  }
  std::optional<RetryShare> retry_share() const { return is_metered() ? choice_.uplink->retry_share() : std::nullopt; }
  void note_waste(std::int64_t bytes, std::int64_t of_retry_share) const {
    if (is_metered()) choice_.uplink->note_waste(bytes, of_retry_share);
  }
  // A budget is not spent on a record that is on a stick, unless it is urgent. Needs the payload.
  bool leaves_to_stick(const DueRecord& record) const {
    return carried_ && is_metered() && !is_urgent(record) && carried_->is_carried(record);
  }
  std::uint64_t stick_releases() const { return carried_ && is_metered() ? carried_->releases() : 0; }

 private:
  std::int64_t spare_after_part(std::size_t bytes, std::size_t left, bool urgent) const;
  bool backoff_ends(bool returned, Nanoseconds now);
  void disconnect();

  const std::shared_ptr<TargetLink> link_;
  Target& target_;
  ResumableTarget* const resumable_ = dynamic_cast<ResumableTarget*>(&target_);
  const Clock& clock_;
  const std::shared_ptr<CarriedRecords> carried_;
  LinkChoice choice_;
  LinkStatus status_;
  const Uplink* last_used_ = nullptr;
  std::uint64_t openings_ = 0;
  std::optional<Nanoseconds> returned_at_;  // the uplink is back, and the backoff has not ended yet
  std::optional<Nanoseconds> backoff_ended_at_;
  Nanoseconds active_at_{0};
  Nanoseconds time_request_at_{0}, time_request_pause_{0};
};

}  // namespace holdfast
