// The sessions that an MQTT subscriber has lost, with their counter and alert. The details of its LossNotice are
// "forgotten" and "abandoned".
//
// Threads: any.
#pragma once

#include <mutex>
#include <string>
#include <string_view>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_session.h"
#include "appliance/intake/state/loss_notice.h"

namespace holdfast {

// What has happened, for the log and the alert. Not for Loss::none.
const char* session_loss_text(SubscriberSession::Loss loss);

class SessionLosses {
 public:
  SessionLosses(const std::string& state_dir, std::string_view source) : notice_(state_dir, source) {}

  // Saves it. Call it before the session is saved, after which the loss cannot be detected again.
  void note(SubscriberSession::Loss loss);
  // Repeats a save that failed, and notices that an operator has cleared the alert. Call it about once a second.
  void refresh();
  void report(SourceStatus& status) const;

 private:
  mutable std::mutex mutex_;
  LossNotice notice_;  // guarded by mutex_
};

}  // namespace holdfast
