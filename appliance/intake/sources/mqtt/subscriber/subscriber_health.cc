#include "appliance/intake/sources/mqtt/subscriber/subscriber_health.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kBlockedAcksHoldAfter = std::chrono::seconds(2);  // longer than a usual sync
constexpr int kQuickDisconnectsOfConflict = 3;
// A session that ends sooner may not outlast a restart or an upgrade of the device.
constexpr std::uint32_t kShortSessionSeconds = 3600;
constexpr Nanoseconds kQos0WarningLasts = std::chrono::hours(24);  // so that a sensor with one reading a day keeps it

constexpr const char* kForgottenDetail = "forgotten";
constexpr const char* kAbandonedDetail = "abandoned";

// What has happened, for the log and the alert. Not for Loss::none.
const char* session_loss_text(SubscriberSession::Loss loss) {
  if (loss == SubscriberSession::Loss::abandoned)
    return "url or client_id has changed, or the source was replaced, so the previous session's messages are not "
           "received";
  return "the broker has forgotten the session, so messages that it had queued or received since are lost";
}

// Most sensors publish at QoS 0, so this leaves the device OK.
Alert qos0_alert() {
  return {.code = "source_differs",
          .about = "",
          .problem = "messages arrive at QoS 0, so the broker may drop them while holdfast is stopped or disconnected",
          .action =
              "publish at QoS 1, or configure the broker. For Mosquitto, set `upgrade_outgoing_qos true`, "
              "`persistence true` and `max_queued_messages 1000000`, and restart it",
          .severity = Health::ok};
}

}  // namespace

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

SubscriberHealth::SubscriberHealth(const std::vector<std::string>& filters, std::string client_id)
    : client_id_(std::move(client_id)) {
  filters_.reserve(filters.size());
  for (const std::string& filter : filters) filters_.push_back({filter});
}

void SubscriberHealth::note_connect_failure(std::string why) {
  why_ = std::move(why);
  quick_disconnects_ = 0;  // the broker or the link is the likelier cause
}

void SubscriberHealth::note_connected(const MqttConnack& connack, SubscriberSession::Loss loss, Nanoseconds now) {
  ++connections_;
  connected_at_ = now;
  session_expiry_seconds_ = connack.session_expiry_seconds;
  why_.clear();
  qos0_at_.reset();  // the broker may have been restarted with other settings
  if (loss != SubscriberSession::Loss::none) note_find(session_loss_text(loss));
}

void SubscriberHealth::note_disconnected(const Error& error, std::optional<MqttReason> reason, Nanoseconds now) {
  const bool was_quick = now - connected_at_.value_or(now) < kSteadyAfter;
  // A reason, or a broker that does not answer, shows another cause.
  const bool unexplained = !reason && std::string_view(code_of(error)) == "unreachable";
  quick_disconnects_ = was_quick && unexplained ? quick_disconnects_ + 1 : 0;
  if (reason == MqttReason::session_taken_over) quick_disconnects_ = kQuickDisconnectsOfConflict;
  quick_disconnects_ = std::min(quick_disconnects_, kQuickDisconnectsOfConflict);
  connected_at_.reset();
  blocked_at_.reset();
  subscribed_ = false;
  // The alert for the conflict has the remedy.
  why_ = reason == MqttReason::session_taken_over ? "another client took over the session" : detail_of(error);
}

void SubscriberHealth::note_message(std::string_view topic, std::uint8_t qos, Nanoseconds now) {
  if (qos == 0) {
    qos0_at_ = now;
    qos0_topic_ = topic;
  } else if (topic == qos0_topic_) {
    qos0_at_.reset();
  }
  for (Filter& filter : filters_) {
    if (mqtt_filter_matches(filter.text, topic)) filter.last_message = now;
  }
}

void SubscriberHealth::note_unreadable_state(const std::string& error) {
  note_find("cannot read the saved session, so filters that were removed may stay subscribed: " + error);
}

void SubscriberHealth::note_discarded_by_last_stop(std::uint64_t messages, Nanoseconds now) {
  losses_.note(Qos0Loss::last_stop, messages, now);
  note_find(stop_loss_text(messages));
}

void SubscriberHealth::note_blocked(bool blocked, Nanoseconds now) {
  if (!blocked) blocked_at_.reset();
  if (blocked && !blocked_at_) blocked_at_ = now;
}

void SubscriberHealth::note_find(std::string text) {
  ++finds_;
  last_find_ = std::move(text);
}

std::string SubscriberHealth::weakness() const {
  for (const Filter& filter : filters_) {
    if (filter.suback == MqttReason::success)
      return fmt::format("the broker grants only QoS 0 for \"{}\", so messages can be lost; allow QoS 1", filter.text);
  }
  if (const std::uint32_t expiry = session_expiry_seconds_.value_or(kMqttSessionNeverExpires);
      expiry < kShortSessionSeconds)
    return fmt::format("the broker keeps the session for only {} after a disconnect; raise its session expiry",
                       duration_text(std::chrono::seconds(expiry)));
  return "";
}

void SubscriberHealth::add_alerts(std::vector<Alert>& alerts, Nanoseconds now) const {
  const auto refused = std::ranges::find_if(filters_, [](const Filter& one) { return is_failure(one.suback); });
  if (refused != filters_.end())
    alerts.push_back(
        {"source_not_permitted", "",
         fmt::format("the broker refused the filter \"{}\": {}", refused->text, mqtt_reason_text(refused->suback)),
         "allow it on the broker, or change topics", Health::attention, true, "its messages are not received"});
  const bool is_steady = now - connected_at_.value_or(now) >= kSteadyAfter;
  if (quick_disconnects_ >= kQuickDisconnectsOfConflict && !is_steady)
    alerts.push_back(
        {"mqtt_client_id_conflict", "",
         fmt::format("the broker keeps closing the connection, probably because another client has the id \"{}\"",
                     client_id_),
         "give each client its own client_id", Health::attention, true,
         "that client may take messages that are meant for holdfast"});
  if (!save_error_.empty())
    alerts.push_back({"source_state_unsaved", "", "cannot save the list of filters: " + save_error_,
                      "make the state directory writable, or free disk space"});
  // If the broker grants only QoS 0, weakness() has the remedy.
  if (qos0_at_ && now - *qos0_at_ < kQos0WarningLasts &&
      std::ranges::count(filters_, MqttReason::success, &Filter::suback) == 0)
    alerts.push_back(qos0_alert());
}

void SubscriberHealth::report(SourceStatus& status, Nanoseconds now) const {
  status.state = subscribed_ ? SourceState::flowing : SourceState::connecting;
  status.why = subscribed_ ? weakness() : why_;
  if (subscribed_ && std::ranges::all_of(filters_, [](const Filter& one) { return is_failure(one.suback); })) {
    status.state = SourceState::held;
    status.why = "the broker refused every filter";
  }
  if (subscribed_ && now - blocked_at_.value_or(now) >= kBlockedAcksHoldAfter) {
    status.state = SourceState::held;
    status.why =
        "acknowledgements wait behind a message that is not stored yet, which stops the broker's deliveries. "
        "Make space in the quarantine or the spool";
  }
  status.finds = finds_;
  status.last_find = last_find_;
  losses_.report(status);
  add_alerts(status.alerts, now);
  status.counters["connections"] = connections_;
  status.counters["retained_skipped"] = retained_skipped_;
  status.counters["filters_without_retain"] = filters_without_retain_;
  status.labels["client_id"] = client_id_;
  if (session_expiry_seconds_ && *session_expiry_seconds_ != kMqttSessionNeverExpires)
    status.labels["session_expiry"] = duration_text(std::chrono::seconds(*session_expiry_seconds_));
  std::string& topics = status.labels["topics"];
  for (const Filter& filter : filters_) {
    if (!topics.empty()) topics += '\n';
    topics += filter.text;
    topics += filter.last_message ? fmt::format(": last message {} ago", duration_text(now - *filter.last_message))
                                  : ": no message since the start";
  }
}

}  // namespace holdfast
