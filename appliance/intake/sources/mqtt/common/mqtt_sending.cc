#include "appliance/intake/sources/mqtt/common/mqtt_sending.h"

#include <algorithm>
#include <utility>

#include "appliance/intake/sources/mqtt/common/mqtt_incoming.h"
#include "forwarder/clients/mqtt/mqtt_headers.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "spool/record/identity.h"

namespace holdfast {

Result<MqttPublish> publish_of(const OutgoingMessage& message, std::uint16_t packet_id, MqttVersion version) {
  MqttPublish publish{.topic = topic_of_subject(message.subject), .qos = 1, .packet_id = packet_id};
  if (const char* fault = mqtt_topic_fault(publish.topic))
    return Error{ErrorKind::invalid, std::string("the subject's MQTT topic ") + fault};
  std::vector<Header> headers = message.headers;
  if (!message.id.empty()) headers.insert(headers.begin(), {std::string(kIdempotencyKeyHeader), message.id});
  if (!headers.empty() && version != MqttVersion::v5)
    return Error{ErrorKind::invalid, "MQTT 3.1.1 cannot carry --id or --header; leave them out"};
  if (!std::ranges::all_of(headers, [](const Header& one) { return is_mqtt_text(one.value); }))
    return Error{ErrorKind::invalid, "a header is not valid in MQTT; use UTF-8 without control characters"};
  publish.properties = properties_of_headers(std::move(headers));
  return publish;
}

Result<void> preview_publish(OutgoingMessage message, MqttVersion version, SourcePreview& preview) {
  auto publish = publish_of(message, 1, version);
  if (!publish) return publish.error();
  publish->payload = std::move(message.payload);
  preview.take(incoming_of(*std::move(publish), "", "", preview.origins), "");
  return {};
}

Result<MqttAck> await_puback(MqttConnection& connection, std::uint16_t packet_id, std::size_t size) {
  for (std::vector<MqttPacket> packets;; packets.clear()) {
    const Result<void> polled = connection.poll(packets, std::chrono::seconds(1), size);
    for (const MqttPacket& packet : packets) {
      const auto* ack = std::get_if<MqttAck>(&packet);
      if (ack != nullptr && ack->type == MqttAckType::puback && ack->packet_id == packet_id) return *ack;
    }
    if (!polled) return polled.error();
    if (!connection.is_stalled(size)) continue;
    connection.close();
    return Error{ErrorKind::unavailable, "the message was not acknowledged"};
  }
}

}  // namespace holdfast
