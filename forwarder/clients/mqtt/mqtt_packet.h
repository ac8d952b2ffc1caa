// The packets of MQTT 3.1, 3.1.1 and 5 as values, for clients and servers. mqtt_writer.h encodes them and
// mqtt_reader.h decodes them. Fields marked "5" exist only in MQTT 5: older versions do not write them, and read them
// as their defaults.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "crypto/bytes.h"
#include "spool/record/envelope.h"

namespace holdfast {

// The values are the protocol levels.
enum class MqttVersion : std::uint8_t { v3_1 = 3, v3_1_1 = 4, v5 = 5 };
// "3.1", "3.1.1" or "5".
const char* mqtt_version_text(MqttVersion version);

inline constexpr std::size_t kMqttMaxString = 65535;           // also of a topic, and of binary data
inline constexpr std::size_t kMqttMaxRemaining = 268'435'455;  // of a packet after its fixed header
inline constexpr std::uint16_t kMqttDefaultReceiveMaximum = 65535;
inline constexpr std::uint32_t kMqttSessionNeverExpires = 0xffff'ffff;

// The reason codes of MQTT 5. A peer may send others. The return codes of older versions are translated.
enum class MqttReason : std::uint8_t {
  success = 0x00,  // also a normal disconnection, and "granted QoS 0"
  granted_qos_1 = 0x01,
  granted_qos_2 = 0x02,
  disconnect_with_will = 0x04,
  no_matching_subscribers = 0x10,
  no_subscription_existed = 0x11,
  unspecified_error = 0x80,
  malformed_packet = 0x81,
  protocol_error = 0x82,
  implementation_specific_error = 0x83,
  unsupported_protocol_version = 0x84,
  client_id_not_valid = 0x85,
  bad_user_or_password = 0x86,
  not_authorized = 0x87,
  server_unavailable = 0x88,
  server_busy = 0x89,
  banned = 0x8a,
  server_shutting_down = 0x8b,
  bad_authentication_method = 0x8c,
  keep_alive_timeout = 0x8d,
  session_taken_over = 0x8e,
  topic_filter_invalid = 0x8f,
  topic_name_invalid = 0x90,
  packet_id_in_use = 0x91,
  packet_id_not_found = 0x92,
  receive_maximum_exceeded = 0x93,
  topic_alias_invalid = 0x94,
  packet_too_large = 0x95,
  message_rate_too_high = 0x96,
  quota_exceeded = 0x97,
  administrative_action = 0x98,
  payload_format_invalid = 0x99,
  retain_not_supported = 0x9a,
  qos_not_supported = 0x9b,
  use_another_server = 0x9c,
  server_moved = 0x9d,
  shared_subscriptions_not_supported = 0x9e,
  connection_rate_exceeded = 0x9f,
  maximum_connect_time = 0xa0,
  subscription_ids_not_supported = 0xa1,
  wildcard_subscriptions_not_supported = 0xa2,
};
inline bool is_failure(MqttReason reason) {
  return reason >= MqttReason::unspecified_error;
}
// Like "not authorised (0x87)". It holds none of the peer's text, so it may be logged.
std::string mqtt_reason_text(MqttReason reason);

// Of a PUBLISH or a will in MQTT 5.
struct MqttProperties {
  std::vector<Header> user = {};  // in their order; names may repeat
  std::optional<std::string> content_type = {};
  std::optional<std::string> response_topic = {};
  std::optional<std::string> correlation_data = {};
  std::optional<std::uint32_t> message_expiry_seconds = {};
  std::optional<std::uint16_t> topic_alias = {};  // holdfast never allows aliases, so a peer must not send one
  bool payload_is_utf8 = false;
  std::vector<std::uint32_t> subscription_ids = {};  // of the subscriptions for which a broker sends this copy
  bool operator==(const MqttProperties&) const = default;
};

struct MqttWill {
  std::string topic;
  std::string payload;
  std::uint8_t qos = 0;
  bool retain = false;
  std::uint32_t delay_seconds = 0;  // 5
  MqttProperties properties = {};   // 5
  bool operator==(const MqttWill&) const = default;
};

struct MqttConnect {
  MqttVersion version = MqttVersion::v5;
  bool bridge = false;  // the protocol level has its top bit set, as a Mosquitto bridge sends it: 0x83 or 0x84
  bool clean_start = true;
  std::uint16_t keep_alive_seconds = 0;  // 0: none
  std::string client_id = {};
  std::optional<std::string> user = {};
  std::optional<std::string> password = {};
  std::optional<MqttWill> will = {};
  std::uint32_t session_expiry_seconds = 0;                    // 5
  std::uint16_t receive_maximum = kMqttDefaultReceiveMaximum;  // 5
  std::optional<std::uint32_t> maximum_packet_size = {};       // 5
  std::optional<std::string> authentication_method = {};       // 5

  // Whether the session outlives the connection.
  bool has_lasting_session() const { return version == MqttVersion::v5 ? session_expiry_seconds > 0 : !clean_start; }
  bool operator==(const MqttConnect&) const = default;
};

struct MqttConnack {
  MqttReason reason = MqttReason::success;
  bool session_present = false;                                 // MQTT 3.1 does not have it
  std::uint16_t receive_maximum = kMqttDefaultReceiveMaximum;   // 5
  std::uint8_t maximum_qos = 2;                                 // 5
  std::optional<std::uint32_t> maximum_packet_size = {};        // 5; of a whole packet
  std::optional<std::uint16_t> server_keep_alive_seconds = {};  // 5
  std::optional<std::uint32_t> session_expiry_seconds = {};     // 5; replaces the one that the client asked for
  std::string assigned_client_id = {};                          // 5
  std::string reason_string = {};                               // 5; the peer's text, which must not be logged
  bool retain_available = true;                                 // 5
  bool subscription_ids_available = true;                       // 5
  bool operator==(const MqttConnack&) const = default;
};

struct MqttPublish {
  std::string topic = {};
  std::uint8_t qos = 0;
  std::uint16_t packet_id = 0;  // 0 exactly if `qos` is 0
  bool retain = false;
  bool dup = false;
  MqttProperties properties = {};  // 5
  // The rest is set by the reader. The writer takes the payload separately, so that it need not be copied here.
  Bytes payload = {};
  std::size_t payload_size = 0;  // as it was sent
  // The message exceeded a limit of the reader. `payload` is empty, and so are `properties` if they were the cause.
  bool oversize = false;
  bool operator==(const MqttPublish&) const = default;
};

// The values are the packet types.
enum class MqttAckType : std::uint8_t { puback = 4, pubrec = 5, pubrel = 6, pubcomp = 7 };
struct MqttAck {
  MqttAckType type = MqttAckType::puback;
  std::uint16_t packet_id = 0;
  MqttReason reason = MqttReason::success;  // 5
  std::string reason_string = {};           // 5; the peer's text, which must not be logged
  bool operator==(const MqttAck&) const = default;
};

enum class MqttRetainHandling : std::uint8_t { send = 0, send_if_new = 1, never = 2 };
struct MqttSubscription {
  std::string filter;
  std::uint8_t qos = 1;
  MqttRetainHandling retain_handling = MqttRetainHandling::send;  // 5
  bool no_local = false;                                          // 5
  bool retain_as_published = false;                               // 5
  bool operator==(const MqttSubscription&) const = default;
};
struct MqttSubscribe {
  std::uint16_t packet_id = 0;
  std::vector<MqttSubscription> subscriptions = {};  // at least one
  std::uint32_t subscription_id = 0;                 // 5; 0: none. The reader ignores it
  bool operator==(const MqttSubscribe&) const = default;
};
struct MqttSuback {
  std::uint16_t packet_id = 0;
  std::vector<MqttReason> reasons = {};  // one for each filter; before MQTT 5, every failure is 0x80
  bool operator==(const MqttSuback&) const = default;
};

struct MqttUnsubscribe {
  std::uint16_t packet_id = 0;
  std::vector<std::string> filters = {};  // at least one
  bool operator==(const MqttUnsubscribe&) const = default;
};
struct MqttUnsuback {
  std::uint16_t packet_id = 0;
  std::vector<MqttReason> reasons = {};  // 5; one for each filter
  bool operator==(const MqttUnsuback&) const = default;
};

struct MqttPingreq {
  bool operator==(const MqttPingreq&) const = default;
};
struct MqttPingresp {
  bool operator==(const MqttPingresp&) const = default;
};

// Before MQTT 5, only a client may send it.
struct MqttDisconnect {
  MqttReason reason = MqttReason::success;                   // 5
  std::optional<std::uint32_t> session_expiry_seconds = {};  // 5
  std::string reason_string = {};                            // 5; the peer's text, which must not be logged
  bool operator==(const MqttDisconnect&) const = default;
};

// AUTH is missing because holdfast never agrees to an authentication method.
using MqttPacket = std::variant<MqttConnect, MqttConnack, MqttPublish, MqttAck, MqttSubscribe, MqttSuback,
                                MqttUnsubscribe, MqttUnsuback, MqttPingreq, MqttPingresp, MqttDisconnect>;

}  // namespace holdfast
