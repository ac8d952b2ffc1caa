#include "forwarder/targets/mqtt/mqtt_wire.h"

#include <algorithm>

#include "forwarder/clients/http/record_headers.h"
#include "forwarder/clients/mqtt/mqtt_headers.h"
#include "forwarder/clients/mqtt/mqtt_own_target.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/encoding/file_content.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/send_queue.h"
#include "spool/base/ascii.h"
#include "spool/base/error_code.h"

namespace holdfast {

bool MqttMessage::assign(const Delivery& delivery, const MqttTargetOptions& options) {
  auto topic = options.topic.render(delivery, options.site);
  if (!topic || (options.has_properties() && !assign_properties(delivery, options))) return false;
  head_.topic = *std::move(topic);
  head_.qos = 1;
  head_.properties.message_expiry_seconds =
      remaining_lifetime(delivery.record->envelope, system_clock().wall().since_1970);
  // A copy or a requeued record may be older than what the broker retains.
  const bool is_late = delivery.record->refill != 0 || delivery.record->envelope.reading.first_sequence != 0;
  head_.retain = options.keeps_retain && !is_late && was_retained(delivery.record->envelope);
  payload_ = delivery.record->envelope.payload;
  // Only an empty payload clears a retained message.
  if (options.sends_envelope && !(head_.retain && payload_.empty())) {
    body_ = FileContent(*delivery.record, delivery.wire_key, FileFormat::json, delivery.record->site(options.site))
                .take_bytes();
    payload_ = body_;
  } else if (options.add_time) {
    body_.clear();
    if (options.add_time->append(delivery.record->envelope, delivery.record->site(options.site), payload_, body_))
      payload_ = body_;
  }
  return true;
}

void MqttMessage::apply_deadline(const DueRecord& record, Nanoseconds hub_time) {
  if (!record.key.starts_with(kHubKeyPrefix) || record.from_other_device()) return;
  const Nanoseconds deadline(parse_time(find_header(record.envelope, kExpiresHeader).value_or("")).value_or(0));
  const std::int64_t seconds = (std::max(deadline, hub_time) - hub_time) / std::chrono::seconds(1);
  // Mosquitto takes 0 as no expiry.
  head_.properties.message_expiry_seconds =
      static_cast<std::uint32_t>(std::clamp<std::int64_t>(seconds, 1, UINT32_MAX));
}

bool MqttMessage::assign_properties(const Delivery& delivery, const MqttTargetOptions& options) {
  const Envelope& envelope = delivery.record->envelope;
  MqttProperties& properties = head_.properties;
  properties.content_type.reset();
  properties.user.clear();
  properties.user.push_back({std::string(kMqttKeyProperty), delivery.wire_key});
  if (options.sends_all_properties) append_custody_headers(delivery, options.site, properties.user);
  if (options.sends_all_properties && options.sends_envelope) properties.content_type = "application/json";
  if (options.sends_all_properties && !options.sends_envelope) {
    const auto type = std::ranges::find_if(envelope.headers, [](const Header& header) {
      return equal_ignoring_case(header.name, "Content-Type") && is_mqtt_text(header.value);
    });
    const bool has_type = type != envelope.headers.end();
    if (has_type) properties.content_type = type->value;
    append_message_headers(envelope, has_type ? std::span(&*type, 1) : std::span<const Header>(), properties.user);
  }
  // The names and the other values are escaped or generated, so only their size can be wrong.
  return is_mqtt_text(delivery.wire_key) && is_mqtt_text(delivery.record->site(options.site)) &&
         std::ranges::all_of(properties.user, [](const Header& property) {
           return std::max(property.name.size(), property.value.size()) <= kMqttMaxString;
         });
}

Outcome outcome_of_puback(const MqttAck& ack, bool allow_discard) {
  const auto detail = [&](std::string_view remedy) {
    return "the broker responded: " + mqtt_reason_text(ack.reason) + "; " + std::string(remedy);
  };
  const auto words = [&] {
    return mqtt_reason_text(ack.reason) + (ack.reason_string.empty() ? "" : ": " + ack.reason_string);
  };
  if (ack.reason == MqttReason::implementation_specific_error && ack.reason_string == kMqttOwnOutputReason)
    return hold_lane(kMqttLoopsBack.code);
  switch (ack.reason) {
    case MqttReason::success:
      return accepted();
    case MqttReason::no_matching_subscribers:
      return allow_discard ? accepted() : hold_lane("no_subscriber");
    case MqttReason::not_authorized: {
      Outcome hold = with_detail(hold_lane("forbidden"), detail("allow the user to publish to the topic"));
      hold.scope = FailureScope::subject;
      return hold;
    }
    case MqttReason::message_rate_too_high:
    case MqttReason::quota_exceeded:
      return with_detail(hold_target("throttled"), detail("lower records_per_second or raise the broker's quota"));
    case MqttReason::packet_too_large:
      return rejected(Reason::oversize, words());
    case MqttReason::topic_name_invalid:
    case MqttReason::payload_format_invalid:
      return rejected(Reason::unencodable, words());
    default:
      return with_detail(hold_lane("unknown_error"), detail("see its log"));
  }
}

std::optional<Error> error_of_whole_connection(MqttReason reason) {
  const auto error = [&](const char* code, std::string_view remedy) {
    return coded_error(ErrorKind::unavailable, code,
                       "the broker disconnected: " + mqtt_reason_text(reason) + "; " + std::string(remedy));
  };
  switch (reason) {
    case MqttReason::message_rate_too_high:
    case MqttReason::quota_exceeded:
    case MqttReason::server_busy:
      return error("throttled", "lower records_per_second or raise the broker's quota");
    case MqttReason::session_taken_over:
      return error("client_id_refused", "give each client its own client_id");
    case MqttReason::server_shutting_down:
    case MqttReason::keep_alive_timeout:
    case MqttReason::maximum_connect_time:
      return error("", "holdfast will connect again");
    default:
      return std::nullopt;
  }
}

// With no_answer, the forwarder holds the lane of a large record's size instead of its subject (D3).
Outcome outcome_of_lost_connection(const DueRecord& record, bool timed_out, std::optional<MqttReason> reason) {
  if (timed_out) return with_detail(hold_lane("no_answer"), "the broker does not acknowledge a record; see its log");
  const std::string cause = reason ? ": " + mqtt_reason_text(*reason) : "";
  if (has_large_payload(record))
    return with_detail(hold_lane("no_answer"), "the connection ends during a large record" + cause +
                                                   "; check the link, and set max_message_bytes to the broker's limit");
  return with_detail(hold_lane("broker_disconnects"), "the broker closes the connection when it gets a record" + cause +
                                                          "; check the topic, the permissions and the broker's log");
}

}  // namespace holdfast
