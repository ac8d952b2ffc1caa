// What has happened to an MQTT subscriber, and how its status reports that. Pure; times are monotonic.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/mqtt/common/qos0_losses.h"
#include "appliance/intake/sources/mqtt/subscriber/subscriber_session.h"
#include "appliance/intake/state/loss_notice.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"

namespace holdfast {

// The sessions that an MQTT subscriber has lost, with their counter and alert. The details of its LossNotice are
// "forgotten" and "abandoned".
//
// Threads: any.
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

class SubscriberHealth {
 public:
  // A connection that ends sooner counts as a quick disconnect. Clients commonly wait up to 30 s to reconnect.
  static constexpr Nanoseconds kSteadyAfter = std::chrono::seconds(40);

  SubscriberHealth(const std::vector<std::string>& filters, std::string client_id);

  void note_connect_failure(std::string why);
  void note_connected(const MqttConnack& connack, SubscriberSession::Loss loss, Nanoseconds now);
  void note_subscribed() { subscribed_ = true; }
  // `filter` is an index into the constructor's list.
  void note_suback(std::size_t filter, MqttReason reason) { filters_[filter].suback = reason; }
  // `reason` is that of the broker's DISCONNECT, if it sent one.
  void note_disconnected(const Error& error, std::optional<MqttReason> reason, Nanoseconds now);

  void note_message(std::string_view topic, std::uint8_t qos, Nanoseconds now);
  void note_retained_skipped() { ++retained_skipped_; }
  void note_filters_without_retain(std::size_t count) { filters_without_retain_ = count; }
  void note_dropped(Qos0Loss cause, Nanoseconds now) { losses_.note(cause, 1, now); }
  void note_discarded_by_last_stop(std::uint64_t messages, Nanoseconds now);
  // Whether acknowledgements wait behind a message that the intake has not stored.
  void note_blocked(bool blocked, Nanoseconds now);
  void note_unreadable_state(const std::string& error);
  void note_saved(const Result<void>& saved) { save_error_ = saved ? "" : saved.error().text; }

  // Adds to the counters and labels that `status` has.
  void report(SourceStatus& status, Nanoseconds now) const;

 private:
  struct Filter {
    std::string text;
    MqttReason suback = MqttReason::granted_qos_1;
    std::optional<Nanoseconds> last_message{};
  };

  void note_find(std::string text);
  std::string weakness() const;
  void add_alerts(std::vector<Alert>& alerts, Nanoseconds now) const;

  const std::string client_id_;
  std::vector<Filter> filters_;
  bool subscribed_ = false;
  std::optional<Nanoseconds> connected_at_;  // nothing while it is not connected
  std::optional<Nanoseconds> blocked_at_;
  std::optional<std::uint32_t> session_expiry_seconds_;
  // The latest message at QoS 0 on this connection, until its topic arrives at QoS 1.
  std::optional<Nanoseconds> qos0_at_;
  std::string qos0_topic_;
  std::string why_, last_find_, save_error_;
  Qos0Losses losses_;
  int quick_disconnects_ = 0;  // in a row
  std::uint64_t connections_ = 0, retained_skipped_ = 0, filters_without_retain_ = 0, finds_ = 0;
};

}  // namespace holdfast
