#include "appliance/intake/sources/mqtt/common/mqtt_incoming.h"

#include <utility>

#include "appliance/intake/read_time.h"
#include "forwarder/clients/mqtt/mqtt_headers.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/encoding/hex_escape.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// With the first two, a publisher could make the key of another one's message.
bool is_dropped_property(const Header& header) {
  return equal_ignoring_case(header.name, kClientHeader) || equal_ignoring_case(header.name, kPathHeader) ||
         equal_ignoring_case(header.name, kMqttRetainHeader) || equal_ignoring_case(header.name, kMqttExpiryHeader) ||
         equal_ignoring_case(header.name, kFromTopicHeader) || equal_ignoring_case(header.name, kMqttClientIdHeader) ||
         (header.value.empty() && equal_ignoring_case(header.name, kIdempotencyKeyHeader));
}

// Targets read it as a URL path, so a '?' in the topic must not start a query.
std::string path_of_topic(std::string_view topic) {
  return '/' + hex_escaped(topic, '%', [](char c, std::size_t) { return is_alphanumeric_or(c, "/-._~"); });
}

}  // namespace

Incoming incoming_of(MqttPublish publish, const std::string& source, std::string_view client, OriginCounter& origins,
                     std::string_view client_id) {
  Incoming message;
  Envelope& envelope = message.envelope;
  envelope.source = source;
  envelope.subject = subject_of_topic(publish.topic);
  const Nanoseconds now = system_clock().monotonic(), wall = system_clock().wall().since_1970;
  const Nanoseconds age = take_message_age(publish.properties.user, now);
  envelope.origin = origins.next((wall - age).count());
  message.stamped_at = now - age;
  const std::optional<std::uint32_t> lifetime = publish.properties.message_expiry_seconds;
  envelope.headers = headers_of_properties(std::move(publish.properties));
  std::erase_if(envelope.headers, is_dropped_property);
  if (!client.empty()) envelope.headers.push_back({std::string(kClientHeader), std::string(client)});
  if (!client_id.empty()) envelope.headers.push_back({std::string(kMqttClientIdHeader), std::string(client_id)});
  if (find_header(envelope, kIdempotencyKeyHeader))
    envelope.headers.push_back({std::string(kPathHeader), path_of_topic(publish.topic)});
  if (envelope.subject.find_first_of("%/") != std::string::npos)
    envelope.headers.push_back({std::string(kFromTopicHeader), "1"});
  if (publish.retain) envelope.headers.push_back({std::string(kMqttRetainHeader), "1"});
  if (lifetime) envelope.headers.push_back({std::string(kMqttExpiryHeader), std::to_string(*lifetime)});
  if (publish.oversize || publish.topic.size() > kMostMqttTopicBytes) message.unreadable = Reason::too_large;
  if (publish.oversize) {
    envelope.payload_omitted = true;
    envelope.original_size = publish.payload_size;
  } else {
    envelope.payload = std::move(publish.payload);
  }
  return message;
}

}  // namespace holdfast
