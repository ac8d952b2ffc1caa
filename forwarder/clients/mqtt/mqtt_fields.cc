#include "forwarder/clients/mqtt/mqtt_fields.h"

#include <bitset>

namespace holdfast::mqtt_wire {
namespace {

// After the first fault it is empty and gives zeros, so a decoder is a plain list of fields.
class FieldReader {
 public:
  explicit FieldReader(std::string_view bytes) : rest_(bytes) {}

  bool empty() const { return rest_.empty(); }
  const std::optional<Fault>& fault() const { return fault_; }
  void fail(const char* cause, MqttReason reason = MqttReason::malformed_packet) {
    if (!fault_) fault_ = Fault{reason, cause};
    rest_ = {};
  }

  std::string_view raw(std::size_t count) {
    if (count > rest_.size()) fail("a field extends past the end of the packet");
    const std::string_view bytes = rest_.substr(0, count);
    rest_.remove_prefix(bytes.size());
    return bytes;
  }
  std::uint32_t number(std::size_t bytes) {
    std::uint32_t value = 0;
    for (const char c : raw(bytes)) value = value << 8U | static_cast<unsigned char>(c);
    return value;
  }
  std::uint8_t u8() { return static_cast<std::uint8_t>(number(1)); }
  std::uint16_t u16() { return static_cast<std::uint16_t>(number(2)); }
  std::uint32_t varint() {
    std::uint32_t value = 0;
    for (unsigned shift = 0; shift < 28; shift += 7) {
      const unsigned byte = u8();
      value |= (byte & 0x7fU) << shift;
      if (byte < 0x80) return value;
    }
    fail("a length has more than four bytes");
    return 0;
  }
  std::string_view text() { return raw(u16()); }
  MqttReason reason() { return static_cast<MqttReason>(u8()); }
  std::uint16_t packet_id() {
    const std::uint16_t id = u16();
    if (id == 0) fail("the packet id is 0", MqttReason::protocol_error);
    return id;
  }

 private:
  std::string_view rest_;
  std::optional<Fault> fault_;
};

struct PropertyValue {
  Property id = Property::user;
  std::uint32_t number = 0;
  std::string_view text = {};
  std::string_view second_text = {};  // the value of a user property
};

PropertyValue read_property(FieldReader& in) {
  PropertyValue value{static_cast<Property>(in.u8())};
  switch (value.id) {
    case Property::payload_format:
    case Property::request_problem_information:
    case Property::request_response_information:
    case Property::maximum_qos:
    case Property::retain_available:
    case Property::wildcards_available:
    case Property::subscription_ids_available:
    case Property::shared_subscriptions_available:
      value.number = in.number(1);
      return value;
    case Property::server_keep_alive:
    case Property::receive_maximum:
    case Property::topic_alias_maximum:
    case Property::topic_alias:
      value.number = in.number(2);
      return value;
    case Property::message_expiry:
    case Property::session_expiry:
    case Property::will_delay:
    case Property::maximum_packet_size:
      value.number = in.number(4);
      return value;
    case Property::subscription_id:
      value.number = in.varint();
      return value;
    case Property::content_type:
    case Property::response_topic:
    case Property::correlation_data:
    case Property::assigned_client_id:
    case Property::authentication_method:
    case Property::authentication_data:
    case Property::response_information:
    case Property::server_reference:
    case Property::reason_string:
      value.text = in.text();
      return value;
    case Property::user:
      value.text = in.text();
      value.second_text = in.text();
      return value;
  }
  in.fail("a property is unknown");
  return value;
}

// Each packet keeps the properties that it has a field for, and ignores the others.
void keep_property(const PropertyValue& value, MqttConnect& into) {
  if (value.id == Property::session_expiry) into.session_expiry_seconds = value.number;
  if (value.id == Property::receive_maximum) into.receive_maximum = static_cast<std::uint16_t>(value.number);
  if (value.id == Property::maximum_packet_size) into.maximum_packet_size = value.number;
  if (value.id == Property::authentication_method) into.authentication_method = value.text;
}

void keep_property(const PropertyValue& value, MqttConnack& into) {
  if (value.id == Property::session_expiry) into.session_expiry_seconds = value.number;
  if (value.id == Property::receive_maximum) into.receive_maximum = static_cast<std::uint16_t>(value.number);
  if (value.id == Property::maximum_qos && value.number < 2) into.maximum_qos = static_cast<std::uint8_t>(value.number);
  if (value.id == Property::maximum_packet_size) into.maximum_packet_size = value.number;
  if (value.id == Property::server_keep_alive)
    into.server_keep_alive_seconds = static_cast<std::uint16_t>(value.number);
  if (value.id == Property::retain_available) into.retain_available = value.number != 0;
  if (value.id == Property::subscription_ids_available) into.subscription_ids_available = value.number != 0;
  if (value.id == Property::assigned_client_id) into.assigned_client_id = value.text;
  if (value.id == Property::reason_string) into.reason_string = value.text;
}

void keep_property(const PropertyValue& value, MqttProperties& into) {
  if (value.id == Property::user) into.user.push_back({std::string(value.text), std::string(value.second_text)});
  if (value.id == Property::content_type) into.content_type = value.text;
  if (value.id == Property::response_topic) into.response_topic = value.text;
  if (value.id == Property::correlation_data) into.correlation_data = value.text;
  if (value.id == Property::message_expiry) into.message_expiry_seconds = value.number;
  if (value.id == Property::topic_alias) into.topic_alias = static_cast<std::uint16_t>(value.number);
  if (value.id == Property::payload_format) into.payload_is_utf8 = value.number != 0;
  if (value.id == Property::subscription_id) into.subscription_ids.push_back(value.number);
}

void keep_property(const PropertyValue& value, MqttWill& into) {
  if (value.id == Property::will_delay) into.delay_seconds = value.number;
  keep_property(value, into.properties);
}

void keep_property(const PropertyValue& value, MqttAck& into) {
  if (value.id == Property::reason_string) into.reason_string = value.text;
}

void keep_property(const PropertyValue& value, MqttDisconnect& into) {
  if (value.id == Property::session_expiry) into.session_expiry_seconds = value.number;
  if (value.id == Property::reason_string) into.reason_string = value.text;
}

void keep_property(const PropertyValue& /*value*/, std::monostate& /*nothing*/) {}

template <typename Owner>
std::optional<Fault> read_properties(std::string_view block, Owner& into) {
  FieldReader in(block);
  std::bitset<256> seen;
  while (!in.empty()) {
    const PropertyValue value = read_property(in);
    const auto index = static_cast<std::size_t>(value.id);
    if (seen[index] && value.id != Property::user && value.id != Property::subscription_id)
      in.fail("a property is repeated", MqttReason::protocol_error);
    if (value.number == 0 && (value.id == Property::receive_maximum || value.id == Property::maximum_packet_size))
      in.fail("Receive Maximum or Maximum Packet Size is 0", MqttReason::protocol_error);
    seen[index] = true;
    keep_property(value, into);
  }
  return in.fault();
}

template <typename Owner>
void read_property_block(FieldReader& in, MqttVersion version, Owner& into) {
  if (version != MqttVersion::v5) return;
  if (const auto fault = read_properties(in.raw(in.varint()), into)) in.fail(fault->cause, fault->reason);
}

void skip_property_block(FieldReader& in, MqttVersion version) {
  std::monostate nothing;
  read_property_block(in, version, nothing);
}

MqttWill read_will(FieldReader& in, MqttVersion version, unsigned flags) {
  MqttWill will;
  will.qos = static_cast<std::uint8_t>(flags >> kWillQosShift & 3U);
  will.retain = (flags & kWillRetain) != 0;
  if (will.qos == 3) in.fail("the will's QoS is 3");
  read_property_block(in, version, will);
  will.topic = in.text();
  will.payload = in.text();
  return will;
}

MqttConnect read_connect(FieldReader& in, std::optional<MqttVersion>& version) {
  MqttConnect packet;
  const std::string_view name = in.text();
  const unsigned level = in.u8();
  packet.bridge = (level & kBridgeLevel) != 0;
  packet.version = static_cast<MqttVersion>(level & ~kBridgeLevel);
  if (name != protocol_name(MqttVersion::v5) && name != protocol_name(MqttVersion::v3_1))
    in.fail("the protocol name is not MQTT", MqttReason::protocol_error);
  if (packet.version < MqttVersion::v3_1 || packet.version > MqttVersion::v5 || name != protocol_name(packet.version))
    in.fail("the protocol version is not 3.1, 3.1.1 or 5", MqttReason::unsupported_protocol_version);
  if (in.fault()) return packet;
  version = packet.version;

  const bool is_3_1 = packet.version == MqttVersion::v3_1;
  const unsigned flags = in.u8();
  if ((flags & kReserved) != 0 && !is_3_1) in.fail("a reserved flag is set");
  packet.clean_start = (flags & kCleanStart) != 0;
  packet.keep_alive_seconds = in.u16();
  read_property_block(in, packet.version, packet);
  packet.client_id = in.text();
  if ((flags & kWill) != 0) packet.will = read_will(in, packet.version, flags);
  // MQTT 3.1 allows these flags without their strings.
  if ((flags & kUser) != 0 && !(is_3_1 && in.empty())) packet.user = in.text();
  if ((flags & kPassword) != 0 && !(is_3_1 && in.empty())) packet.password = in.text();
  return packet;
}

MqttConnack read_connack(FieldReader& in, MqttVersion version) {
  MqttConnack packet;
  packet.session_present = (in.u8() & 1U) != 0 && version != MqttVersion::v3_1;
  const std::size_t code = in.u8();
  packet.reason = code < kReturnCodes.size() ? kReturnCodes[code] : static_cast<MqttReason>(code);
  if (code != 0 && !is_failure(packet.reason)) packet.reason = MqttReason::unspecified_error;
  if (!in.empty()) {
    read_property_block(in, version, packet);
  } else if (version == MqttVersion::v5 && code == 0) {
    // An older broker has accepted without checking the version. It would take properties for part of the payload.
    packet.reason = MqttReason::unsupported_protocol_version;
  }
  return packet;
}

// Both may be left out when they have their defaults.
template <typename Packet>
void read_reason_and_properties(FieldReader& in, MqttVersion version, Packet& into) {
  if (version == MqttVersion::v5 && !in.empty()) into.reason = in.reason();
  if (!in.empty()) read_property_block(in, version, into);
}

MqttAck read_ack(FieldReader& in, MqttVersion version, Type type) {
  MqttAck packet{static_cast<MqttAckType>(type), in.packet_id()};
  read_reason_and_properties(in, version, packet);
  return packet;
}

MqttSubscription read_subscription(FieldReader& in, MqttVersion version) {
  MqttSubscription subscription{std::string(in.text())};
  const unsigned options = in.u8();
  const unsigned handling = options >> kHandlingShift;  // with the reserved bits
  subscription.qos = static_cast<std::uint8_t>(options & 3U);
  if (subscription.qos == 3 || handling > 2 || (version != MqttVersion::v5 && options > 2))
    in.fail("a subscription has invalid options");
  subscription.retain_handling = static_cast<MqttRetainHandling>(handling);
  subscription.no_local = (options & kNoLocal) != 0;
  subscription.retain_as_published = (options & kRetainAsPublished) != 0;
  return subscription;
}

// The packet id, then at least one item.
template <typename Packet, typename Item, typename Read>
Packet read_list(FieldReader& in, MqttVersion version, std::vector<Item> Packet::* items, const Read& read_item) {
  Packet packet{in.packet_id()};
  skip_property_block(in, version);
  if (in.empty()) in.fail("a list of filters or results is empty", MqttReason::protocol_error);
  while (!in.empty()) (packet.*items).push_back(read_item());
  return packet;
}

MqttPacket read_control(FieldReader& in, Type type, MqttVersion version) {
  const auto reason = [&] { return in.reason(); };
  switch (type) {
    case Type::connack:
      return read_connack(in, version);
    case Type::subscribe:
      return read_list(in, version, &MqttSubscribe::subscriptions, [&] { return read_subscription(in, version); });
    case Type::suback:
      return read_list(in, version, &MqttSuback::reasons, reason);
    case Type::unsubscribe:
      return read_list(in, version, &MqttUnsubscribe::filters, [&] { return std::string(in.text()); });
    case Type::unsuback:
      if (version != MqttVersion::v5) return MqttUnsuback{in.packet_id()};
      return read_list(in, version, &MqttUnsuback::reasons, reason);
    case Type::pingreq:
      return MqttPingreq{};
    case Type::pingresp:
      return MqttPingresp{};
    case Type::disconnect: {
      MqttDisconnect packet;
      read_reason_and_properties(in, version, packet);
      return packet;
    }
    default:
      return read_ack(in, version, type);
  }
}

}  // namespace

std::optional<Fault> decode_control(Type type, std::string_view body, std::optional<MqttVersion>& version,
                                    MqttPacket& into) {
  FieldReader in(body);
  into = version ? read_control(in, type, *version) : MqttPacket(read_connect(in, version));
  if (!in.empty()) in.fail("the packet has bytes after its last field");
  return in.fault();
}

std::optional<Fault> decode_properties(std::string_view block, MqttProperties& into) {
  return read_properties(block, into);
}

}  // namespace holdfast::mqtt_wire
