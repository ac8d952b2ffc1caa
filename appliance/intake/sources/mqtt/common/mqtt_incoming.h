// How an MQTT PUBLISH becomes a message for the spool. The subscriber and the listener share this.
//
// MQTT has no message id, so the default identity is `request` (spool/IDENTITY.md): the user property Idempotency-Key
// together with the client and the topic, or else a generated key.
#pragma once

#include <string>
#include <string_view>

#include "appliance/intake/origin_counter.h"
#include "appliance/intake/source_type.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"

namespace holdfast {

// The caller sets the receipt. `client` is the name of the publisher's token, or empty. A message that the reader
// marked as oversize is quarantined as too_large, without its payload.
Incoming incoming_of(MqttPublish publish, const std::string& source, std::string_view client, OriginCounter& origins);

}  // namespace holdfast
