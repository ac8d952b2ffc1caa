// The messages that this device has committed, until the hub knows their outcomes (M11 in
// appliance/gateway/outbox/RULES.md). The spool decides each outcome, and the targets supply only its reason. Pure.
#pragma once

#include <deque>
#include <span>

#include "forwarder/bundle/downlink_request.h"
#include "forwarder/message_observer.h"

namespace holdfast {

class OpenMessages {
 public:
  struct Review {
    RecordId id;
    Sequence sequence = 0;                  // 0 if it is unknown
    std::vector<TargetNumber> failed_at{};  // finally; the caller removes the optional targets
    RecordFate fate = RecordFate::queued;   // the caller sets it
  };

  // A damaged text costs the messages from the damage on.
  static OpenMessages decode(std::string_view text);
  std::string encode() const;

  void add(const MessageDigest& message, const RecordId& id, Sequence sequence) { entry_for(message, id, sequence); }
  // As in MessageObserver. A target may be faster than add(). Returns whether that is new.
  bool note_failure(const MessageFailure& failure);
  bool failed_in_earlier_run(const RecordId& id, std::string_view code) const;
  bool has_failed(const RecordId& id, Sequence sequence, TargetNumber target) const;
  void note_settled(const RecordId& id);

  // Those whose fates should be looked up: the new and the settled ones, or all that wait.
  std::vector<Review> take_unreviewed(bool all);
  // Returns whether that is new.
  bool apply(const Review& review);

  // Whether a result is worth a request of its own.
  bool has_news() const;
  // What the hub does not know, the oldest first, in at most so many bytes on the wire.
  std::vector<ReportedResult> unreported(std::size_t bytes) const;
  void confirm(std::span<const ReportedResult> results);

 private:
  struct Entry {
    RecordId id;
    Sequence sequence = 0;
    ReportedResult latest{{}, {MessageOutcome::waiting}};
    MessageResult at_hub{MessageOutcome::waiting};
    std::vector<std::pair<Sequence, TargetNumber>> final_failures{};
    std::string loaded_reason{};
    bool is_reviewed = false;
    bool is_queued = true;  // a failed one may be, and is then kept for has_failed()

    bool waits() const { return latest.result.outcome == MessageOutcome::waiting; }
  };

  Entry& entry_for(const MessageDigest& message, const RecordId& id, Sequence sequence);
  void forget_finished();

  std::deque<Entry> entries_;
};

}  // namespace holdfast
