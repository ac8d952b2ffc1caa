#include "appliance/intake/sources/mqtt/subscriber/subscriber_sender.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/intake/sources/mqtt/common/mqtt_sending.h"
#include "crypto/nonce.h"
#include "forwarder/clients/mqtt/mqtt_connection.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// The source's own id would disconnect the service and end its session. Every broker accepts 23 letters and digits.
MqttClientOptions with_random_client_id(MqttClientOptions options) {
  constexpr std::size_t kRandomBytes = 5;
  const Nonce random = fresh_nonce();
  options.client_id = "holdfastsend" + to_hex(ByteView(random).first(kRandomBytes));
  return options;
}

class SubscriberSender final : public Sender {
 public:
  explicit SubscriberSender(SubscriberOptions options)
      : options_(std::move(options)), connection_(with_random_client_id(options_.client)) {}
  ~SubscriberSender() override {
    if (connection_.is_open()) connection_.disconnect();
  }

  // One at a time. The broker confirms a message before the service has it, and silently drops what exceeds its queue,
  // so a sender that is faster than the service would lose lines.
  SendResults send_some(std::span<const OutgoingMessage> messages) override { return {send_one(messages.front())}; }
  bool takes_id() const override { return options_.client.protocol == MqttVersion::v5; }

 private:
  Result<SendReceipt> send_one(const OutgoingMessage& message) {
    const auto publish = packet_of(message);
    if (!publish) return publish.error();
    HOLDFAST_TRY(connect());
    const std::size_t size = mqtt_publish_size(connection_.version(), *publish, message.payload.size());
    if (size > packet_limit_)
      return Error{ErrorKind::invalid,
                   fmt::format("the message exceeds the broker's limit of {}", bytes_text(packet_limit_))};
    append_mqtt(connection_.output(), connection_.version(), *publish, message.payload);
    const Result<MqttAck> ack = await_pubacks(connection_, publish->packet_id, 1, size).front();
    if (!ack) return failure(detail_of(ack.error()));
    const MqttReason reason = ack->reason;
    if (reason == MqttReason::no_matching_subscribers) return not_subscribed();
    if (!is_failure(reason)) return SendReceipt{false, "topic " + publish->topic + " on the broker"};
    const bool is_temporary = reason == MqttReason::quota_exceeded || reason == MqttReason::message_rate_too_high;
    return Error{is_temporary ? ErrorKind::unavailable : ErrorKind::invalid,
                 "the broker refused the message: " + mqtt_reason_text(reason)};
  }

  Result<MqttPublish> packet_of(const OutgoingMessage& message) {
    packet_id_ = static_cast<std::uint16_t>(packet_id_ % UINT16_MAX + 1);
    auto publish = publish_of(message, packet_id_, connection_.version());
    const auto matches = [&](const std::string& filter) { return mqtt_filter_matches(filter, publish->topic); };
    if (!publish || std::ranges::any_of(options_.filters, matches)) return publish;
    return Error{ErrorKind::invalid, fmt::format("source {} does not subscribe to the topic {}; its topics are {}",
                                                 options_.name, publish->topic, fmt::join(options_.filters, ", "))};
  }

  // Input from a pipe may pause for longer than the keep-alive.
  Result<void> connect() {
    if (connection_.is_open() && !connection_.is_stale()) return {};
    // Under 3.1.1, the broker does not say that nobody has subscribed. The saved session may be private to the service.
    if (connection_.version() != MqttVersion::v5) {
      const SubscriberSession session = options_.load_session();
      if (session.load_error().empty() && !session.has_subscribed()) return not_subscribed();
    }
    const auto connack = connection_.connect();
    if (!connack) return failure(detail_of(connack.error()));
    packet_limit_ = std::min<std::size_t>(connack->maximum_packet_size.value_or(UINT32_MAX), kMqttMaxRemaining);
    if (connack->maximum_qos > 0) return {};
    connection_.disconnect();
    return Error{ErrorKind::invalid, "the broker allows only QoS 0, so it cannot confirm a message; allow QoS 1"};
  }

  Error failure(std::string_view why) const {
    return {ErrorKind::unavailable, fmt::format("cannot send to the broker of source {}: {}", options_.name, why)};
  }

  Error not_subscribed() const {
    return {ErrorKind::unavailable,
            fmt::format("source {} has not subscribed yet, so the broker would discard the message; start the service "
                        "with `holdfast run`",
                        options_.name)};
  }

  const SubscriberOptions options_;
  MqttConnection connection_;
  std::uint16_t packet_id_ = 0;
  std::size_t packet_limit_ = 0;
};

}  // namespace

std::unique_ptr<Sender> make_subscriber_sender(SubscriberOptions options) {
  return std::make_unique<SubscriberSender>(std::move(options));
}

}  // namespace holdfast
