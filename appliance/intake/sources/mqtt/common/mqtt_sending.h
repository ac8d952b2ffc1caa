// The parts of `holdfast send` that the subscriber and the listener share.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "appliance/intake/sender.h"
#include "appliance/intake/source_type.h"
#include "forwarder/clients/mqtt/mqtt_connection.h"

namespace holdfast {

// A PUBLISH at QoS 1, without its payload. `invalid`: this version of MQTT cannot carry the message.
Result<MqttPublish> publish_of(const OutgoingMessage& message, std::uint16_t packet_id, MqttVersion version);

// For `holdfast preview`: the message that a source makes of that PUBLISH.
Result<void> preview_publish(OutgoingMessage message, MqttVersion version, SourcePreview& preview);

// Sends what is queued: `count` packets with ids from `first_id`, whose payloads have `size` bytes together. Returns a
// result for each. Errors are `unavailable`, and close the connection.
std::vector<Result<MqttAck>> await_pubacks(MqttConnection& connection, std::uint16_t first_id, std::size_t count,
                                           std::size_t size);

}  // namespace holdfast
