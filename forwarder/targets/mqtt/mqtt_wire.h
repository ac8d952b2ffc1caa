// What the MQTT target sends for a record, and what the broker's response means (docs/reference/targets/mqtt.md). Pure.
#pragma once

#include <optional>
#include <string_view>

#include "forwarder/clients/mqtt/mqtt_packet.h"
#include "forwarder/code.h"
#include "forwarder/target.h"
#include "forwarder/targets/mqtt/mqtt_options.h"

namespace holdfast {

inline constexpr std::string_view kMqttKeyProperty = "Idempotency-Key";
inline constexpr Code kMqttLoopsBack{"loops_back", "url leads back to the device's own MQTT listener",
                                     "give the broker's address"};

// A record as a PUBLISH. One object serves many records, so that its buffers are reused.
class MqttMessage {
 public:
  // False if MQTT cannot carry the record's topic or properties.
  [[nodiscard]] bool assign(const Delivery& delivery, const MqttTargetOptions& options);
  // After that. A message from the hub expires at the broker by its deadline (M4).
  void apply_deadline(const DueRecord& record, Nanoseconds hub_time);

  // Without a packet id.
  MqttPublish& head() { return head_; }
  // Valid until the record is reported, or until the next assign().
  ByteView payload() const { return payload_; }

 private:
  bool assign_properties(const Delivery& delivery, const MqttTargetOptions& options);

  MqttPublish head_;
  Bytes body_;  // if the payload is not the record's own
  ByteView payload_;
};

Outcome outcome_of_puback(const MqttAck& ack, bool allow_discard);

// For a DISCONNECT whose reason cannot depend on a record.
std::optional<Error> error_of_whole_connection(MqttReason reason);

// For a record that was alone in flight when the connection failed, for the second time, while the broker is reachable.
Outcome outcome_of_lost_connection(const DueRecord& record, bool timed_out, std::optional<MqttReason> reason);

}  // namespace holdfast
