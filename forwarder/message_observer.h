// The side of a Downlink that learns what becomes of the hub's messages on this device (M11 in
// appliance/gateway/outbox/RULES.md).
//
// Threads: any. review() and note_failure() may wait for the disk.
#pragma once

#include <string_view>

#include "spool/spool.h"

namespace holdfast {

struct MessageFailure {
  std::string_view key;
  RecordId id;
  Sequence sequence = 0;
  TargetNumber target{};
  std::string_view code;
  int http_status = 0;  // zero if there was none
  bool is_final = false;
};

class MessageObserver {
 public:
  virtual ~MessageObserver() = default;
  // A final failure is noted before it is settled. It is then durable, unless the disk fails.
  virtual void note_failure(const MessageFailure& failure) = 0;
  // A restart makes the spool forget the rejection of a record that still waits for another target.
  virtual bool has_failed(const RecordId& id, Sequence sequence, TargetNumber target) const = 0;
  // A target has durably settled it.
  virtual void note_settled(const RecordId& message) = 0;
  // Looks up the messages that may have ended, or all of them. Errors are the spool's.
  virtual Result<void> review(Spool& spool, bool all) = 0;
  // Whether the run before this one last saw it fail with that code.
  virtual bool failed_in_earlier_run(const RecordId& id, std::string_view code) const = 0;
};

}  // namespace holdfast
