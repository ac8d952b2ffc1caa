#include "forwarder/clients/mqtt/mqtt_writer.h"

#include <algorithm>
#include <string_view>

#include "forwarder/clients/mqtt/mqtt_wire.h"
#include "spool/base/check.h"

namespace holdfast {
namespace mqtt_wire {
namespace {

// Writes fields, or only measures them. A length precedes what it counts, so each part is measured first.
class FieldWriter {
 public:
  FieldWriter() = default;
  explicit FieldWriter(std::string& out) : out_(&out) {}

  std::size_t size() const { return size_; }

  void u8(std::size_t value) {
    ++size_;
    if (out_ != nullptr) out_->push_back(static_cast<char>(value & 0xffU));
  }
  void u16(std::size_t value) {
    CHECK(out_ == nullptr || value <= kMqttMaxString);
    u8(value >> 8U);
    u8(value);
  }
  void u32(std::uint32_t value) {
    u16(value >> 16U);
    u16(value & 0xffffU);
  }
  void varint(std::size_t value) {
    CHECK(out_ == nullptr || value <= kMqttMaxRemaining);
    for (; value >= 0x80; value >>= 7U) u8(value | 0x80U);
    u8(value);
  }
  void text(std::string_view value) {
    u16(value.size());
    size_ += value.size();
    if (out_ != nullptr) out_->append(value);
  }
  void reason(MqttReason value) { u8(static_cast<std::size_t>(value)); }
  FieldWriter& property(Property id) {
    u8(static_cast<std::size_t>(id));
    return *this;
  }
  // `trailing` bytes that the caller appends later count towards the length.
  template <typename Write>
  void with_length(const Write& write, std::size_t trailing = 0) {
    FieldWriter measure;
    write(measure);
    varint(measure.size_ + trailing);
    if (out_ == nullptr) {
      size_ += measure.size_;
    } else {
      write(*this);
    }
  }
  void no_properties(MqttVersion version) {
    if (version == MqttVersion::v5) u8(0);
  }

 private:
  std::string* out_ = nullptr;
  std::size_t size_ = 0;
};

template <typename Write>
void write_packet(std::string& out, Type type, const Write& write) {
  FieldWriter to(out);
  to.u8(static_cast<unsigned>(type) << 4U | fixed_flags(type));
  to.with_length(write);
}

unsigned connect_flags(const MqttConnect& packet) {
  unsigned flags =
      (packet.clean_start ? kCleanStart : 0) | (packet.user ? kUser : 0) | (packet.password ? kPassword : 0);
  if (packet.will)
    flags |= kWill | unsigned{packet.will->qos} << kWillQosShift | (packet.will->retain ? kWillRetain : 0);
  return flags;
}

void write_properties(FieldWriter& to, const MqttConnect& packet) {
  if (packet.session_expiry_seconds != 0) to.property(Property::session_expiry).u32(packet.session_expiry_seconds);
  if (packet.receive_maximum != kMqttDefaultReceiveMaximum)
    to.property(Property::receive_maximum).u16(packet.receive_maximum);
  if (packet.maximum_packet_size) to.property(Property::maximum_packet_size).u32(*packet.maximum_packet_size);
  if (packet.authentication_method) to.property(Property::authentication_method).text(*packet.authentication_method);
}

void write_properties(FieldWriter& to, const MqttConnack& packet) {
  if (packet.session_expiry_seconds) to.property(Property::session_expiry).u32(*packet.session_expiry_seconds);
  if (packet.receive_maximum != kMqttDefaultReceiveMaximum)
    to.property(Property::receive_maximum).u16(packet.receive_maximum);
  if (!packet.retain_available) to.property(Property::retain_available).u8(0);
  if (!packet.subscription_ids_available) to.property(Property::subscription_ids_available).u8(0);
  if (packet.maximum_qos < 2) to.property(Property::maximum_qos).u8(packet.maximum_qos);
  if (packet.maximum_packet_size) to.property(Property::maximum_packet_size).u32(*packet.maximum_packet_size);
  if (!packet.assigned_client_id.empty()) to.property(Property::assigned_client_id).text(packet.assigned_client_id);
  if (packet.server_keep_alive_seconds) to.property(Property::server_keep_alive).u16(*packet.server_keep_alive_seconds);
  if (!packet.reason_string.empty()) to.property(Property::reason_string).text(packet.reason_string);
}

void write_properties(FieldWriter& to, const MqttProperties& properties) {
  if (properties.payload_is_utf8) to.property(Property::payload_format).u8(1);
  if (properties.message_expiry_seconds) to.property(Property::message_expiry).u32(*properties.message_expiry_seconds);
  if (properties.topic_alias) to.property(Property::topic_alias).u16(*properties.topic_alias);
  if (properties.response_topic) to.property(Property::response_topic).text(*properties.response_topic);
  if (properties.correlation_data) to.property(Property::correlation_data).text(*properties.correlation_data);
  if (properties.content_type) to.property(Property::content_type).text(*properties.content_type);
  for (const std::uint32_t id : properties.subscription_ids) to.property(Property::subscription_id).varint(id);
  for (const Header& header : properties.user) {
    to.property(Property::user).text(header.name);
    to.text(header.value);
  }
}

void write_properties(FieldWriter& to, const MqttWill& will) {
  if (will.delay_seconds != 0) to.property(Property::will_delay).u32(will.delay_seconds);
  write_properties(to, will.properties);
}

void write_properties(FieldWriter& to, const MqttSubscribe& packet) {
  if (packet.subscription_id != 0) to.property(Property::subscription_id).varint(packet.subscription_id);
}

void write_properties(FieldWriter& to, const MqttAck& packet) {
  to.property(Property::reason_string).text(packet.reason_string);
}

void write_properties(FieldWriter& to, const MqttDisconnect& packet) {
  if (packet.session_expiry_seconds) to.property(Property::session_expiry).u32(*packet.session_expiry_seconds);
  if (!packet.reason_string.empty()) to.property(Property::reason_string).text(packet.reason_string);
}

template <typename Owner>
void write_property_block(FieldWriter& to, MqttVersion version, const Owner& owner) {
  if (version == MqttVersion::v5) to.with_length([&](FieldWriter& block) { write_properties(block, owner); });
}

std::size_t return_code_of(MqttReason reason) {
  if (reason == MqttReason::banned || reason == MqttReason::bad_authentication_method)
    reason = MqttReason::not_authorized;
  if (std::ranges::count(kReturnCodes, reason) == 0) reason = MqttReason::server_unavailable;
  return static_cast<std::size_t>(std::ranges::find(kReturnCodes, reason) - kReturnCodes.begin());
}

void write_publish_head(FieldWriter& out, MqttVersion version, const MqttPublish& packet, std::size_t payload_size) {
  out.u8(static_cast<unsigned>(Type::publish) << 4U | (packet.dup ? kDup : 0) | unsigned{packet.qos} << kQosShift |
         (packet.retain ? kRetain : 0));
  const auto write = [&](FieldWriter& to) {
    to.text(packet.topic);
    if (packet.qos > 0) to.u16(packet.packet_id);
    write_property_block(to, version, packet.properties);
  };
  out.with_length(write, payload_size);
}

unsigned options_of(MqttVersion version, const MqttSubscription& subscription) {
  if (version != MqttVersion::v5) return subscription.qos;
  return subscription.qos | (subscription.no_local ? kNoLocal : 0) |
         (subscription.retain_as_published ? kRetainAsPublished : 0) |
         static_cast<unsigned>(subscription.retain_handling) << kHandlingShift;
}

}  // namespace
}  // namespace mqtt_wire

void append_mqtt(std::string& out, const MqttConnect& packet) {
  using namespace mqtt_wire;
  write_packet(out, Type::connect, [&](FieldWriter& to) {
    to.text(protocol_name(packet.version));
    to.u8(static_cast<unsigned>(packet.version) | (packet.bridge ? kBridgeLevel : 0));
    to.u8(connect_flags(packet));
    to.u16(packet.keep_alive_seconds);
    write_property_block(to, packet.version, packet);
    to.text(packet.client_id);
    if (packet.will) {
      write_property_block(to, packet.version, *packet.will);
      to.text(packet.will->topic);
      to.text(packet.will->payload);
    }
    if (packet.user) to.text(*packet.user);
    if (packet.password) to.text(*packet.password);
  });
}

void append_mqtt(std::string& out, MqttVersion version, const MqttConnack& packet) {
  using namespace mqtt_wire;
  write_packet(out, Type::connack, [&](FieldWriter& to) {
    to.u8(packet.session_present && version != MqttVersion::v3_1 ? 1 : 0);
    to.u8(version == MqttVersion::v5 ? static_cast<std::size_t>(packet.reason) : return_code_of(packet.reason));
    write_property_block(to, version, packet);
  });
}

void append_mqtt(std::string& out, MqttVersion version, const MqttAck& packet) {
  using namespace mqtt_wire;
  write_packet(out, static_cast<Type>(packet.type), [&](FieldWriter& to) {
    to.u16(packet.packet_id);
    if (version != MqttVersion::v5) return;
    if (packet.reason != MqttReason::success || !packet.reason_string.empty()) to.reason(packet.reason);
    if (!packet.reason_string.empty()) write_property_block(to, version, packet);
  });
}

void append_mqtt(std::string& out, MqttVersion version, const MqttSubscribe& packet) {
  using namespace mqtt_wire;
  write_packet(out, Type::subscribe, [&](FieldWriter& to) {
    to.u16(packet.packet_id);
    write_property_block(to, version, packet);
    for (const MqttSubscription& subscription : packet.subscriptions) {
      to.text(subscription.filter);
      to.u8(options_of(version, subscription));
    }
  });
}

void append_mqtt(std::string& out, MqttVersion version, const MqttSuback& packet) {
  using namespace mqtt_wire;
  write_packet(out, Type::suback, [&](FieldWriter& to) {
    to.u16(packet.packet_id);
    to.no_properties(version);
    for (const MqttReason reason : packet.reasons)
      to.reason(version != MqttVersion::v5 && is_failure(reason) ? MqttReason::unspecified_error : reason);
  });
}

void append_mqtt(std::string& out, MqttVersion version, const MqttUnsubscribe& packet) {
  using namespace mqtt_wire;
  write_packet(out, Type::unsubscribe, [&](FieldWriter& to) {
    to.u16(packet.packet_id);
    to.no_properties(version);
    for (const std::string& filter : packet.filters) to.text(filter);
  });
}

void append_mqtt(std::string& out, MqttVersion version, const MqttUnsuback& packet) {
  using namespace mqtt_wire;
  write_packet(out, Type::unsuback, [&](FieldWriter& to) {
    to.u16(packet.packet_id);
    if (version != MqttVersion::v5) return;
    to.no_properties(version);
    for (const MqttReason reason : packet.reasons) to.reason(reason);
  });
}

void append_mqtt(std::string& out, MqttVersion /*version*/, const MqttPingreq& /*packet*/) {
  mqtt_wire::write_packet(out, mqtt_wire::Type::pingreq, [](mqtt_wire::FieldWriter& /*to*/) {});
}

void append_mqtt(std::string& out, MqttVersion /*version*/, const MqttPingresp& /*packet*/) {
  mqtt_wire::write_packet(out, mqtt_wire::Type::pingresp, [](mqtt_wire::FieldWriter& /*to*/) {});
}

void append_mqtt(std::string& out, MqttVersion version, const MqttDisconnect& packet) {
  using namespace mqtt_wire;
  write_packet(out, Type::disconnect, [&](FieldWriter& to) {
    if (version != MqttVersion::v5) return;
    const bool has_properties = packet.session_expiry_seconds || !packet.reason_string.empty();
    if (packet.reason != MqttReason::success || has_properties) to.reason(packet.reason);
    if (has_properties) write_property_block(to, version, packet);
  });
}

void append_mqtt(std::string& out, MqttVersion version, const MqttPublish& packet, ByteView payload) {
  append_mqtt_publish_head(out, version, packet, payload.size());
  out.append(as_text(payload));
}

void append_mqtt_publish_head(std::string& out, MqttVersion version, const MqttPublish& packet,
                              std::size_t payload_size) {
  mqtt_wire::FieldWriter to(out);
  mqtt_wire::write_publish_head(to, version, packet, payload_size);
}

std::size_t mqtt_publish_size(MqttVersion version, const MqttPublish& packet, std::size_t payload_size) {
  mqtt_wire::FieldWriter measure;
  mqtt_wire::write_publish_head(measure, version, packet, payload_size);
  return measure.size() + payload_size;
}

}  // namespace holdfast
