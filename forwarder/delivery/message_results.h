// Concludes one target's attempts of the hub's messages: makes each result durable, gives up a message that blocks
// others, and tells the observer (M10 and M11 in appliance/gateway/outbox/RULES.md).
//
// Threads: the forwarder's. The arguments outlive it. Errors are the spool's.
#pragma once

#include <vector>

#include "forwarder/delivery/blame.h"
#include "forwarder/message_observer.h"

namespace holdfast {

class MessageResults {
 public:
  // `downlink` may be null.
  MessageResults(Spool& spool, TargetNumber target, Backlog& backlog, Blame& blame, Downlink* downlink)
      : spool_(spool),
        target_(target),
        backlog_(backlog),
        blame_(blame),
        observer_(dynamic_cast<MessageObserver*>(downlink)) {}

  // For any record. Returns whether it is a message that must be settled at once.
  bool note_outcome(const DueRecord& record, const Outcome& outcome, Nanoseconds now);
  // A call of the target has failed as a whole.
  void note_outage(const char* code);
  // After the spool has been told of every outcome, and before the next message is read.
  Result<void> sync();
  // Returns whether it has settled the current message as rejected.
  Result<bool> give_up_if_due(Nanoseconds now);
  std::uint64_t given_up() const { return given_up_; }
  // For the forwarder that reports to the hub; see MessageObserver::review().
  Result<void> review(bool all) { return observer_ != nullptr ? observer_->review(spool_, all) : Result<void>(); }

 private:
  Spool& spool_;
  const TargetNumber target_;
  Backlog& backlog_;
  Blame& blame_;
  MessageObserver* const observer_;  // may be null
  std::vector<RecordId> unsynced_;
  std::uint64_t given_up_ = 0;
};

}  // namespace holdfast
