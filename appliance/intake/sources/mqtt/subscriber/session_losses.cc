#include "appliance/intake/sources/mqtt/subscriber/session_losses.h"

#include <utility>

namespace holdfast {
namespace {

constexpr const char* kForgottenDetail = "forgotten";
constexpr const char* kAbandonedDetail = "abandoned";

}  // namespace

const char* session_loss_text(SubscriberSession::Loss loss) {
  if (loss == SubscriberSession::Loss::abandoned)
    return "url or client_id has changed, or the source was replaced, so the previous session's messages are not "
           "received";
  return "the broker has forgotten the session, so messages that it had queued or received since are lost";
}

void SessionLosses::note(SubscriberSession::Loss loss) {
  if (loss == SubscriberSession::Loss::none) return;
  const std::lock_guard lock(mutex_);
  notice_.add(loss == SubscriberSession::Loss::abandoned ? kAbandonedDetail : kForgottenDetail);
  (void)notice_.sync();  // the alert reports a failure
}

void SessionLosses::refresh() {
  const std::lock_guard lock(mutex_);
  (void)notice_.sync();
}

void SessionLosses::report(SourceStatus& status) const {
  const std::lock_guard lock(mutex_);
  status.counters["sessions_lost"] = notice_.count();
  if (notice_.count() == 0) return;
  Alert alert{"mqtt_session_lost", "", "a session was lost, with any queued messages", "", Health::attention, true};
  const std::string latest = notice_.details().empty() ? std::string() : notice_.details().back();
  if (latest == kForgottenDetail) {
    alert.problem = session_loss_text(SubscriberSession::Loss::forgotten);
    alert.action =
        "turn on the broker's persistence, let it save often (Mosquitto's autosave_interval), and stop it cleanly. ";
  } else if (latest == kAbandonedDetail) {
    alert.problem = session_loss_text(SubscriberSession::Loss::abandoned);
    alert.action = "to collect them, restore the previous settings for a while. ";
  }
  alert.safety = "records that reached the spool before are safe";
  alert.action += notice_.how_to_clear();
  alert.tally = notice_.tally();
  status.alerts.push_back(std::move(alert));
}

}  // namespace holdfast
