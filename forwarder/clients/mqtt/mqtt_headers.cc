#include "forwarder/clients/mqtt/mqtt_headers.h"

#include <utility>

#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr const char* kContentTypeHeader = "Content-Type";

}  // namespace

bool was_retained(const Envelope& envelope) {
  return envelope.origin.stream.empty() && find_header(envelope, kMqttRetainHeader) == "1";
}

std::vector<Header> headers_of_properties(MqttProperties properties) {
  std::vector<Header> headers = std::move(properties.user);
  if (properties.content_type) headers.insert(headers.begin(), Header{kContentTypeHeader, *properties.content_type});
  return headers;
}

MqttProperties properties_of_headers(std::vector<Header> headers) {
  std::erase_if(headers, [](const Header& one) { return !is_mqtt_text(one.name) || !is_mqtt_text(one.value); });
  MqttProperties properties;
  const auto type = std::ranges::find_if(
      headers, [](const Header& one) { return equal_ignoring_case(one.name, kContentTypeHeader); });
  if (type != headers.end()) {
    properties.content_type = std::move(type->value);
    headers.erase(type);
  }
  properties.user = std::move(headers);
  return properties;
}

}  // namespace holdfast
