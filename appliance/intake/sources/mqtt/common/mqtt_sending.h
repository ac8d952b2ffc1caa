// The parts of `holdfast send` that the subscriber and the listener share.
#pragma once

#include <cstddef>
#include <cstdint>

#include "appliance/intake/sender.h"
#include "appliance/intake/source_preview.h"
#include "forwarder/clients/mqtt/mqtt_connection.h"

namespace holdfast {

// A PUBLISH at QoS 1, without its payload. `invalid`: this version of MQTT cannot carry the message.
Result<MqttPublish> publish_of(const OutgoingMessage& message, std::uint16_t packet_id, MqttVersion version);

// For `holdfast preview`: the message that a source makes of that PUBLISH.
Result<void> preview_publish(OutgoingMessage message, MqttVersion version, SourcePreview& preview);

// Sends what is queued, of which the packet has `size` bytes. Errors are `unavailable`, and close the connection.
Result<MqttAck> await_puback(MqttConnection& connection, std::uint16_t packet_id, std::size_t size);

}  // namespace holdfast
