#include "forwarder/targets/mqtt/mqtt_certification.h"

#include <fmt/format.h>

#include <algorithm>
#include <random>
#include <utility>

#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "forwarder/readback/subscriber_readback.h"
#include "forwarder/target_type.h"
#include "forwarder/targets/mqtt/mqtt_target.h"
#include "forwarder/targets/mqtt/mqtt_wire.h"

namespace holdfast {
namespace {

// The subscriber sends nothing while a fault is being tested.
constexpr Nanoseconds kSubscriberKeepAlive = std::chrono::minutes(15);
constexpr Nanoseconds kSubscriberPoll = std::chrono::milliseconds(100);
// Real records can share the test records' topic. A run sends far less than this.
constexpr std::size_t kMaxArrivedBytes = std::size_t{128} << 20U, kBytesPerArrival = 256;
constexpr std::size_t kMaxProvokedBytes = std::size_t{64} << 20U;

MqttTargetOptions with_own_client_id(MqttTargetOptions options) {
  options.client.client_id += fmt::format("-certify-{:08x}", std::random_device()());
  return options;
}

class MqttReadback final : public SubscriberReadback {
 public:
  explicit MqttReadback(MqttTargetOptions options) : options_(std::move(options)) {}
  ~MqttReadback() override {
    if (connection_ && connection_->is_open()) connection_->disconnect();
  }
  MqttReadback(const MqttReadback&) = delete;
  MqttReadback& operator=(const MqttReadback&) = delete;

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    if (!connection_ && !records.empty()) HOLDFAST_TRY(subscribe(records));
    HOLDFAST_TRY(receive_arrived());
    std::vector<Held> held(records.size());
    std::ranges::transform(records, held.begin(), [&](const Delivery& delivery) { return find(delivery); });
    return held;
  }

  // Under MQTT 5, the broker would have refused a denied publish.
  bool may_lack_permission() const override { return options_.has_properties() && !has_received_; }

 private:
  struct Arrival {
    std::string key;  // empty if it came without one
    std::string topic;
    Bytes payload;
  };

  static Error unreadable(std::string text) { return {ErrorKind::unavailable, std::move(text)}; }

  Result<void> subscribe(std::span<const Delivery> records) {
    const auto filter = options_.topic.filter_for_any_key(records.front(), options_.site);
    if (!filter) return unreadable("the test records have no valid topic; choose another --subject");
    const bool carries_key = options_.has_properties() || options_.sends_envelope || options_.topic.has_key();
    if (!carries_key && records.size() > 1 &&
        records[0].record->envelope.payload == records[1].record->envelope.payload)
      return unreadable("with --payload, the test records look alike; add {key} to topic");
    HOLDFAST_TRY(check_that_nothing_is_diverted(records.front()));

    MqttClientOptions client = with_own_client_id(options_).client;
    client.keep_alive = std::max(client.keep_alive, kSubscriberKeepAlive);
    MqttSessionOptions session;
    session.limits.payload_bytes = kMaxProvokedBytes;
    connection_ = std::make_unique<MqttConnection>(std::move(client));
    if (const auto connack = connection_->connect(session); !connack.ok()) return connack.error();
    append_mqtt(connection_->output(), connection_->version(),
                MqttSubscribe{1, {{*filter, 1, MqttRetainHandling::never}}});
    while (!granted_) {
      if (const auto received = receive(kSubscriberPoll); !received.ok()) return received.error();
      if (!granted_ && connection_->is_stalled(0)) return unreadable("the broker did not respond to a subscription");
    }
    if (is_failure(*granted_)) return unreadable("allow the user to subscribe: " + mqtt_reason_text(*granted_));
    return {};
  }

  // A running service holds real records that have no subscriber. If this one matched their topic, they would be
  // delivered to it and lost.
  Result<void> check_that_nothing_is_diverted(Delivery probe) const {
    const bool has_own_topic =
        options_.topic.has_subject() && probe.record->envelope.subject.find("certify") != std::string::npos;
    if (has_own_topic || !options_.has_properties()) return {};
    probe.wire_key += ":probe";
    // Only a PUBACK of success shows that there is another subscriber.
    bool has_subscriber = false;
    HOLDFAST_TRY(
        MqttTarget(with_own_client_id(options_)).deliver({&probe, 1}, [&](std::size_t, const Outcome& outcome) {
          has_subscriber = is_accepted(outcome);
        }));
    if (has_subscriber) return {};
    return unreadable("real records may share the test topic, and it has no known subscriber; start one first");
  }

  Result<void> receive_arrived() {
    if (!connection_ || !connection_->is_open()) return unreadable("the subscriber's connection was lost");
    for (;;) {
      const Result<std::size_t> received = receive(Nanoseconds(0));
      if (!received.ok()) return received.error();
      if (*received == 0) return {};
    }
  }

  // Returns the number of packets.
  Result<std::size_t> receive(Nanoseconds wait) {
    std::vector<MqttPacket> packets;
    HOLDFAST_TRY(connection_->poll(packets, wait));
    for (MqttPacket& packet : packets) {
      if (const auto* suback = std::get_if<MqttSuback>(&packet))
        granted_ = suback->reasons.empty() ? MqttReason::unspecified_error : suback->reasons.front();
      if (auto* publish = std::get_if<MqttPublish>(&packet)) keep(*publish);
    }
    if (arrived_bytes_ > kMaxArrivedBytes) return unreadable("the test topic is too busy; choose another --subject");
    return packets.size();
  }

  void keep(MqttPublish& publish) {
    if (publish.qos == 1)
      append_mqtt(connection_->output(), connection_->version(), MqttAck{MqttAckType::puback, publish.packet_id});
    if (publish.retain) return;
    has_received_ = true;
    const auto& user = publish.properties.user;
    const auto key = std::ranges::find(user, kMqttKeyProperty, &Header::name);
    arrived_bytes_ += kBytesPerArrival + publish.topic.size() + publish.payload.size();
    arrivals_.push_back({key == user.end() ? "" : key->value, std::move(publish.topic), std::move(publish.payload)});
  }

  Held find(const Delivery& delivery) {
    Held held;
    if (!expected_.assign(delivery, options_)) return held;
    for (std::size_t position = 0; position < arrivals_.size(); ++position) {
      const Arrival& arrival = arrivals_[position];
      if (!arrival.key.empty() && arrival.key != delivery.wire_key) continue;
      const bool is_same =
          arrival.topic == expected_.head().topic && std::ranges::equal(arrival.payload, expected_.payload());
      if (arrival.key.empty() && !is_same) continue;
      if (held.copies++ == 0) held.position = position;
      const bool has_lost_key = arrival.key.empty() && options_.has_properties();
      held.as_sent = held.as_sent && is_same && !has_lost_key;
    }
    return held;
  }

  const MqttTargetOptions options_;
  std::unique_ptr<MqttConnection> connection_;
  std::optional<MqttReason> granted_;
  std::vector<Arrival> arrivals_;
  std::size_t arrived_bytes_ = 0;
  bool has_received_ = false;
  MqttMessage expected_;
};

std::vector<Condition> mqtt_conditions(const MqttTargetOptions& options) {
  std::vector<Condition> conditions{
      {"subscribers",
       "a broker keeps a record only for its subscribers, and drops what exceeds their queues; give each a persistent "
       "session at QoS 1, and keep records_per_second below what the slowest one reads"}};
  if (!options.has_properties() && !options.sends_envelope && !options.topic.has_key())
    conditions.push_back({"no_key",
                          "records travel without their key, so subscribers cannot recognise a repeat by it; add {key} "
                          "to topic, or set body = \"envelope\""});
  return conditions;
}

std::vector<Provocation> mqtt_provocations(const MqttTargetOptions& options, const std::string& subject) {
  std::vector<Provocation> provocations;
  // Otherwise only the broker knows the limit.
  const std::size_t unset = options.has_properties() ? 0 : kMqttDefaultMessageBytes;
  const std::size_t limit = options.max_message_bytes != 0 ? options.max_message_bytes : unset;
  if (limit != 0 && limit <= kMaxProvokedBytes)
    provocations.push_back({"oversize", [limit](DueRecord& record) { record.envelope.payload.assign(limit, '.'); },
                            OutcomeKind::rejected, "an oversized record is rejected before sending"});
  if (options.topic.has_subject())
    provocations.push_back({"unencodable", [subject](DueRecord& record) { record.envelope.subject = subject + ".#"; },
                            OutcomeKind::rejected, "a record with an invalid topic is rejected before sending"});
  return provocations;
}

}  // namespace

CertifiedTarget certified_mqtt_target(const MqttTargetOptions& options, const std::string& subject) {
  CertifiedTarget target;
  target.make = [options](const std::string& connect_to) {
    MqttTargetOptions own = with_own_client_id(options);
    own.client.connect_to = connect_to;
    return std::make_unique<MqttTarget>(std::move(own));
  };
  // A proxy would be asked for the address of the fault proxy.
  if (options.client.proxy.empty()) target.upstream_address = options.client.url.address();
  target.readback = std::make_unique<MqttReadback>(options);
  target.keeps_order = true;
  // The largest batch has 16 records.
  const Nanoseconds paced = SendPace(options.records_per_second).time_for(16);
  target.deadline = 2 * options.client.connect_timeout + options.client.timeout + paced + kConnectSlack;
  target.conditions = [options](const DueRecord&) { return mqtt_conditions(options); };
  target.provocations = mqtt_provocations(options, subject);
  return target;
}

}  // namespace holdfast
