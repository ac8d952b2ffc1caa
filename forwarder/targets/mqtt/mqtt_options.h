// The settings of one MQTT target (docs/reference/targets/mqtt.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "forwarder/clients/http/added_time.h"
#include "forwarder/clients/mqtt/mqtt_config.h"
#include "forwarder/targets/mqtt/topic_template.h"

namespace holdfast {

// For MQTT 3.1.1, where a broker cannot announce its limit, and may acknowledge and drop a larger packet.
inline constexpr std::size_t kMqttDefaultMessageBytes = std::size_t{256} << 10U;

struct MqttTargetOptions {
  std::string site;
  MqttClientOptions client;
  TopicTemplate topic;
  bool sends_envelope = false;
  bool sends_all_properties = true;      // false: only the key
  std::size_t max_message_bytes = 0;     // of a whole PUBLISH packet; 0: not set
  std::uint32_t records_per_second = 0;  // 0: no limit
  bool keeps_retain = false;
  std::optional<AddedTime> add_time;  // never with envelopes

  bool has_properties() const { return client.protocol == MqttVersion::v5; }
};

}  // namespace holdfast
