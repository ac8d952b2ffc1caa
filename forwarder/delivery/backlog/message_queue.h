// The hub's messages that wait for one target (M10 in appliance/gateway/outbox/RULES.md). Only the
// current one enters the backlog, so no retry or test can let another pass it. Pure; times are monotonic, except for
// deadlines.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "forwarder/delivery/state/tracked_record.h"
#include "forwarder/outcome.h"

namespace holdfast {

class MessageQueue {
 public:
  struct Current {
    Mark mark;
    RecordId id;
    std::string key;
  };

  // For each message that is read. Returns whether it must wait for its turn. `deadline` is by the hub's clock.
  bool holds_back(const DueRecord& record, Nanoseconds deadline);
  const std::optional<Current>& current() const { return current_; }
  // The oldest of those that wait for their turn.
  std::optional<Mark> next() const;
  std::vector<Sequence> waiting() const;
  std::vector<Sequence> late_at(Nanoseconds hub_time) const;

  void begin_turn(const DueRecord& record);
  // It is no longer due.
  void remove(Sequence sequence);
  // Of the current message. `since` is now, unless the failure is known to be older.
  void note_failure(const Outcome& outcome, Nanoseconds since);
  // The current message's last failure, if it must now make way for another; otherwise null.
  const Outcome* final_failure(Nanoseconds now) const;

 private:
  struct Waiting {
    Priority priority = 0;
    Nanoseconds deadline{0};
    std::size_t subject = 0;  // a hash
  };

  std::map<Sequence, Waiting> waiting_;
  std::optional<Current> current_;
  // Of the current message.
  std::size_t subject_ = 0;
  std::uint32_t failures_ = 0;  // that may be its own
  Nanoseconds failing_since_ = kNever;
  Outcome last_failure_;
};

}  // namespace holdfast
