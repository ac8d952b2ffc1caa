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

std::vector<Result<MqttAck>> await_pubacks(MqttConnection& connection, std::uint16_t first_id, std::size_t count,
                                           std::size_t size) {
  std::vector<Result<MqttAck>> acks;  // MQTT acknowledges in the order of publication
  for (std::vector<MqttPacket> packets; acks.size() < count; packets.clear()) {
    Result<void> polled = connection.poll(packets, std::chrono::seconds(1), size);
    for (MqttPacket& packet : packets) {
      auto* ack = std::get_if<MqttAck>(&packet);
      const bool is_next = ack != nullptr && acks.size() < count && ack->packet_id == first_id + acks.size();
      if (is_next && ack->type == MqttAckType::puback) acks.emplace_back(std::move(*ack));
    }
    if (polled && acks.size() < count && connection.is_stalled(size)) {
      connection.close();
      polled = Error{ErrorKind::unavailable, "the message was not acknowledged"};
    }
    if (!polled) acks.resize(count, polled.error());
  }
  return acks;
}

}  // namespace holdfast
