// How an MQTT PUBLISH becomes a message for the spool. The subscriber and the listener share this.
//
// MQTT has no message id, so the default identity is `request` (spool/IDENTITY.md): the user property Idempotency-Key
// together with the client and the topic, or else a generated key.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "appliance/intake/origin_counter.h"
#include "appliance/intake/source_type.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"

namespace holdfast {

// The id with which the publisher has connected to a listener.
inline constexpr std::string_view kMqttClientIdHeader = "Holdfast-Client-Id";
// AWS IoT Core allows 256 bytes for a topic and 128 for a client id. Targets put a subject into a line or a URL.
inline constexpr std::size_t kMostMqttTopicBytes = 4096, kMostMqttClientIdBytes = 1024;

// The caller sets the receipt. `client` is the name of the publisher's token; it and `client_id` may be empty. A
// message with too long a topic is quarantined as too_large. So is one that the reader marked as oversize, without its
// payload.
Incoming incoming_of(MqttPublish publish, const std::string& source, std::string_view client, OriginCounter& origins,
                     std::string_view client_id = {});

}  // namespace holdfast
