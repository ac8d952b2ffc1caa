#include "forwarder/targets/mqtt/mqtt_target.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>

#include "forwarder/clients/mqtt/mqtt_own_target.h"
#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "forwarder/net/slowest_link.h"
#include "forwarder/send_queue.h"
#include "forwarder/targets/mqtt/mqtt_wire.h"

namespace holdfast {
namespace {

// MQTT 3.1.1 cannot announce a limit. This is the lowest that is known, that of Azure IoT Hub.
constexpr std::size_t kInFlightWithoutReceiveMaximum = 16;
constexpr std::size_t kPacketIds = 65535;
// Enough for one write to carry hundreds of records. An urgent record cannot overtake what is queued.
constexpr std::size_t kQueuedBytes = std::size_t{64} << 10U;
// A proxy can take bytes long before it passes them on, and the broker may need a whole TLS record to read any of it.
constexpr std::size_t kSlowestBufferedLink = 1024, kTlsRecordBytes = std::size_t{16} << 10U;
// Each costs a handshake. After so many without a response in between, the target as a whole backs off.
constexpr int kReconnectsInARow = 2;
constexpr Nanoseconds kDisconnectWait = std::chrono::milliseconds(100);
constexpr std::size_t kAllPropertiesBytes = 240;  // about
constexpr const char* kDiscardsFinding = "discards";
constexpr const char* kRetainFinding = "retain";
constexpr const char* kUnreadRetainedFinding = "unread retained";

// `announced` is 0 without a Maximum Packet Size, which under MQTT 5 means that there is no limit (3.2.2.3.6).
MqttPacketLimit mqtt_packet_limit(const MqttTargetOptions& options, std::size_t announced) {
  if (options.max_message_bytes == 0 && !options.has_properties())
    return {kMqttDefaultMessageBytes, "holdfast's default for MQTT 3.1.1; set max_message_bytes to the broker's limit"};
  MqttPacketLimit lowest{kMqttMaxRemaining, "the MQTT protocol"};
  for (const MqttPacketLimit& limit : {MqttPacketLimit{announced, "the broker's Maximum Packet Size"},
                                       MqttPacketLimit{options.max_message_bytes, "max_message_bytes"}}) {
    if (limit.bytes != 0 && limit.bytes < lowest.bytes) lowest = limit;
  }
  return lowest;
}

constexpr const char* kNoMqttMessage = "the record gives no valid MQTT topic or user properties";

Outcome oversize_packet(std::size_t bytes, const MqttPacketLimit& limit) {
  const std::string why = fmt::format("a packet of {} bytes, above the {} of {}", bytes, limit.bytes, limit.origin);
  return with_detail(rejected(Reason::oversize, why), why);
}

}  // namespace

std::string SuspectRecords::lane_of(const Delivery& delivery) {
  return delivery.record->site("") + ' ' + delivery.record->envelope.subject;
}

bool SuspectRecords::contains(const Delivery& delivery) const {
  return (!keys_.empty() && keys_.contains(delivery.wire_key)) ||
         (!lanes_.empty() && lanes_.contains(lane_of(delivery)));
}

void SuspectRecords::connection_lost(std::span<const Delivery* const> unanswered) {
  if (keys_.size() >= kMaxRemembered) keys_.clear();
  std::unordered_set<std::string> others;
  for (std::size_t index = 0; index < unanswered.size() && index < kMaxRemembered; ++index) {
    const std::string& key = unanswered[index]->wire_key;
    (index < kFirstSuspects || lost_once_.contains(key) ? keys_ : others).insert(key);
  }
  if (!others.empty()) lost_once_ = std::move(others);
}

bool SuspectRecords::blame(const Delivery& delivery) {
  if (lanes_.size() >= kMaxRemembered) lanes_.clear();
  const std::string earlier = std::exchange(lanes_[lane_of(delivery)], delivery.wire_key);
  return !earlier.empty() && earlier != delivery.wire_key;
}

void SuspectRecords::answered(const Delivery& delivery) {
  if (!keys_.empty()) keys_.erase(delivery.wire_key);
  if (!lanes_.empty()) lanes_.erase(lane_of(delivery));
}

TargetPreview preview_mqtt(const MqttTargetOptions& options, const Delivery& delivery) {
  MqttMessage message;
  if (!message.assign(delivery, options)) return {.failure = rejected(Reason::unencodable, kNoMqttMessage)};
  message.head().packet_id = 1;
  const std::size_t bytes = mqtt_publish_size(options.client.protocol, message.head(), message.payload().size());
  if (const MqttPacketLimit limit = mqtt_packet_limit(options, 0); bytes > limit.bytes)
    return {.failure = oversize_packet(bytes, limit)};
  TargetPreview preview{.destination = message.head().topic,
                        .note = "the destination is a topic at " + options.client.url.text()};
  if (options.add_time)
    preview.request = {"PUBLISH", preview.destination, {}, Bytes(message.payload().begin(), message.payload().end())};
  return preview;
}

class MqttTarget::Round {
 public:
  Round(MqttTarget& target, std::span<const Delivery> window, const Report& report)
      : target_(target),
        options_(target.options_),
        connection_(target.connection_),
        report_(report),
        window_(window),
        waiting_(target.urgent_first()) {
    waiting_.extend(window_);
  }

  Result<void> run() {
    Result<void> result = exchange();
    while (const auto place = waiting_.pop()) {
      target_.note_unsent(*place);
      if (result.ok() && hold_) report_(*place, *hold_);
    }
    return result;
  }

 private:
  struct Published {
    std::size_t place = 0;
    std::uint64_t begin = 0, end = 0;                // in the bytes that this round has queued
    std::optional<std::size_t> retained_topic = {};  // its hash
    bool answered = false;
  };

  Result<void> exchange() {
    std::vector<MqttPacket> packets;
    for (;;) {
      publish_waiting();
      if (!hold_ && (waiting_.empty() || now_ - grown_at_ >= kGrowInterval)) {
        window_ = target_.grown(window_);
        waiting_.extend(window_);
        grown_at_ = now_ = system_clock().monotonic();
        publish_waiting();
      }
      if (in_flight_ == 0 && (hold_ || waiting_.empty())) return {};
      packets.clear();
      Result<void> polled = connection_.poll(packets, poll_time(), allowance());
      now_ = system_clock().monotonic();
      for (const MqttPacket& packet : packets) {
        const auto* ack = std::get_if<MqttAck>(&packet);
        if (ack != nullptr && ack->type == MqttAckType::puback) settle(*ack);
      }
      if (options_.keeps_retain) target_.report_unread_retained();
      if (polled.ok() && is_overdue()) polled = timeout_error();
      if (!polled.ok()) HOLDFAST_TRY(recover(polled.error()));
      now_ = system_clock().monotonic();  // a report can wait for the disk
    }
  }

  Error timeout_error() const {
    return coded_error(ErrorKind::unavailable, "no_answer",
                       published_.size() > in_flight_
                           ? "the broker skipped a record and acknowledged later ones; check its rate limit"
                           : "the broker did not acknowledge a record in time; check the broker and the network");
  }

  Nanoseconds poll_time() const {
    const Nanoseconds paced = waiting_.empty() ? Nanoseconds(0) : target_.pace_.wait(now_);
    return paced > Nanoseconds(0) ? std::min<Nanoseconds>(paced, kGrowInterval) : kGrowInterval;
  }

  bool may_publish() const {
    return !hold_ && !is_alone_ && in_flight_ < target_.max_in_flight_ && published_.size() < kPacketIds &&
           connection_.unsent_bytes() < kQueuedBytes && target_.pace_.wait(now_) == Nanoseconds(0);
  }

  void publish_waiting() {
    while (!waiting_.empty() && may_publish()) {
      std::deque<std::size_t>& places = waiting_.places(!waiting_.places(true).empty());
      const std::size_t place = places.front();
      const bool is_suspect = target_.suspects_.contains(window_[place]);
      if (is_suspect && in_flight_ > 0) return;
      places.pop_front();
      is_alone_ = publish(place) && is_suspect;
    }
  }

  // False if the record was rejected instead.
  bool publish(std::size_t place) {
    const Delivery& delivery = window_[place];
    if (!message_.assign(delivery, options_)) {
      report_unsent(place, rejected(Reason::unencodable, kNoMqttMessage));
      return false;
    }
    if (const auto offset = target_.downlink_ ? target_.downlink_->hub_clock_offset() : std::nullopt)
      message_.apply_deadline(*delivery.record, system_clock().monotonic() + *offset);
    MqttPublish& head = message_.head();
    if (!target_.retain_available_ && std::exchange(head.retain, false)) target_.note_retain_unavailable();
    head.packet_id = static_cast<std::uint16_t>(target_.published_ % kPacketIds + 1);
    const std::size_t bytes = mqtt_publish_size(connection_.version(), head, message_.payload().size());
    if (const MqttPacketLimit& limit = target_.packet_limit_; bytes > limit.bytes) {
      report_unsent(place, oversize_packet(bytes, limit));
      return false;
    }
    if (published_.empty()) oldest_since_ = now_;
    published_.push_back({place, queued_, queued_ + bytes});
    if (head.retain) {
      published_.back().retained_topic = std::hash<std::string>()(head.topic);
      head.retain = target_.retained_order_.advance(head.topic, delivery.record->site(options_.site), *delivery.record);
    }
    append_mqtt(connection_.output(), connection_.version(), head, message_.payload());
    queued_ += bytes;
    ++in_flight_;
    ++target_.published_;
    target_.pace_.sent(now_);
    return true;
  }

  void report_unsent(std::size_t place, const Outcome& outcome) {
    target_.note_unsent(place);
    report_(place, outcome);
  }

  // Brokers may acknowledge out of order. An id that is not in flight confirms nothing.
  void settle(MqttAck ack) {
    const std::uint64_t first_id = (target_.published_ - published_.size()) % kPacketIds + 1;
    const auto index = static_cast<std::size_t>((ack.packet_id + kPacketIds - first_id) % kPacketIds);
    if (ack.packet_id == 0 || index >= published_.size() || std::exchange(published_[index].answered, true)) return;
    const std::size_t place = published_[index].place;
    // The broker keeps it, or a newer one, for later subscribers. Holding the topic would leave them its oldest value.
    const bool is_unread = ack.reason == MqttReason::no_matching_subscribers;
    if (const auto topic = published_[index].retained_topic;
        topic && (is_unread || ack.reason == MqttReason::success)) {
      target_.unread_retained_.note(*topic, !is_unread, now_);
      ack.reason = MqttReason::success;
    }
    if (index == 0) oldest_since_ = now_;
    while (!published_.empty() && published_.front().answered) published_.pop_front();
    --in_flight_;
    is_alone_ = false;
    reconnects_ = 0;
    target_.suspects_.answered(window_[place]);
    Outcome outcome = outcome_of_puback(ack, target_.retention().allows_discard());
    if (outcome.kind == OutcomeKind::hold_target) hold_ = outcome;
    if (is_accepted(outcome) && ack.reason == MqttReason::no_matching_subscribers) target_.note_discard(now_);
    report_(place, outcome);
  }

  // The oldest record's time runs from when it has left and all before it were answered. New records do not extend it.
  bool is_overdue() {
    if (published_.empty()) return false;
    const Published& oldest = published_.front();
    if (connection_.unsent_bytes() > queued_ - oldest.end) {
      oldest_since_ = now_;
      return connection_.is_stalled(allowance());
    }
    return now_ - oldest_since_ >= options_.client.timeout + time_on_slowest_link(allowance());
  }

  // The bytes that must reach the broker before the next response, scaled for time_on_slowest_link().
  std::size_t allowance() const {
    if (published_.empty()) return 0;
    const Published& oldest = published_.front();
    const std::uint64_t bytes = std::min(queued_, oldest.end + kTlsRecordBytes) - oldest.begin;
    return static_cast<std::size_t>(bytes) * (kSlowestLink / kSlowestBufferedLink);
  }

  // After the connection has failed. Succeeds if one record is to blame, and the others can go on.
  Result<void> recover(const Error& error) {
    const std::optional<MqttReason> reason = connection_.disconnect_reason();
    connection_.close();
    HOLDFAST_TRY(target_.take_interruption());
    std::vector<const Delivery*> unanswered;
    for (const Published& one : published_) {
      if (!one.answered) unanswered.push_back(&window_[one.place]);
    }
    target_.suspects_.connection_lost(unanswered);
    if (const auto general = reason ? error_of_whole_connection(*reason) : std::nullopt) return *general;
    if (!is_alone_ || ++reconnects_ > kReconnectsInARow) return error;
    // Only a broker that can be reached shows that the link was not the cause.
    const std::size_t place = published_.front().place;
    HOLDFAST_TRY(target_.connect());
    published_.clear();
    in_flight_ = 0;
    is_alone_ = false;
    blame(place, outcome_of_lost_connection(*window_[place].record, has_code(error, "no_answer"), reason));
    return {};
  }

  // After the second record of a lane, those that wait here are held too, instead of costing a connection each.
  void blame(std::size_t place, const Outcome& outcome) {
    const std::string lane = SuspectRecords::lane_of(window_[place]);
    const bool is_second = !has_large_payload(*window_[place].record) && target_.suspects_.blame(window_[place]);
    report_(place, outcome);
    if (!is_second) return;
    for (const std::size_t other : std::exchange(waiting_.places(false), {})) {
      if (SuspectRecords::lane_of(window_[other]) == lane) {
        report_unsent(other, outcome);
      } else {
        waiting_.places(false).push_back(other);
      }
    }
  }

  MqttTarget& target_;
  const MqttTargetOptions& options_;
  MqttConnection& connection_;
  const Report& report_;
  std::span<const Delivery> window_;
  SendQueue waiting_;
  MqttMessage message_;
  std::deque<Published> published_;  // with consecutive packet ids; the first has no response yet
  std::size_t in_flight_ = 0;
  std::uint64_t queued_ = 0;
  bool is_alone_ = false;  // a suspect is in flight
  int reconnects_ = 0;
  std::optional<Outcome> hold_;  // of the whole target
  Nanoseconds now_ = system_clock().monotonic(), grown_at_ = now_, oldest_since_ = now_;
};

MqttTarget::MqttTarget(MqttTargetOptions options)
    : options_(std::move(options)), connection_(options_.client), pace_(options_.records_per_second) {
  // MQTT has no way to ask, so these findings never change.
  (void)retention().verify("", system_clock(), [this] {
    std::vector<RetentionFinding> findings{
        {Risk::unverified, "retention", "MQTT brokers do not report whether they keep a record for their subscribers"}};
    if (!options_.has_properties())
      findings.push_back({Risk::weak, "protocol",
                          "under MQTT 3.1.1 a broker may acknowledge a record and drop it because it is denied, too "
                          "large or has no subscriber; use protocol = \"5\" if the broker supports it"});
    return findings;
  });
}

MqttTarget::~MqttTarget() {
  disconnect();
}

Result<void> MqttTarget::deliver(std::span<const Delivery> window, const Report& report) {
  if (window.empty()) return {};
  if (Result<void> connected = probe(); !connected.ok()) {
    note_unsent(0, window.size());
    return connected;
  }
  if (discarded_at_ && system_clock().monotonic() - *discarded_at_ >= retention().interval()) {
    discarded_at_.reset();
    retention().forget(kDiscardsFinding);
  }
  return Round(*this, window, report).run();
}

// The broker may have closed the connection since the last call, which is no failure.
Result<void> MqttTarget::probe() {
  std::vector<MqttPacket> ignored;
  if (connection_.is_open() && !connection_.is_stale()) {
    if (connection_.poll(ignored, Nanoseconds(0)).ok()) return {};
    HOLDFAST_TRY(take_interruption());
  }
  return connect();
}

Result<void> MqttTarget::connect() {
  std::optional<ConnectingMqttTarget> connecting;
  const Result<MqttConnack> connack = connection_.connect({}, [&] { connecting.emplace(options_.client.client_id); });
  if (!connack.ok()) {
    HOLDFAST_TRY(take_interruption());
    if (connecting && connecting->was_recognised() && has_code(connack.error(), kMqttClientIdRefused.code))
      return coded_error(ErrorKind::unavailable, kMqttLoopsBack.code, code_text(kMqttLoopsBack.code));
    return connack.error();
  }
  if (connack->maximum_qos == 0) {
    disconnect();
    return coded_error(ErrorKind::unavailable, "qos_unsupported", "the broker allows only QoS 0; allow QoS 1");
  }
  published_ = 0;
  retain_available_ = connack->retain_available;
  if (retain_available_) retention().forget(kRetainFinding);
  max_in_flight_ = options_.has_properties() ? connack->receive_maximum : kInFlightWithoutReceiveMaximum;
  packet_limit_ = mqtt_packet_limit(options_, connack->maximum_packet_size.value_or(0));
  return {};
}

void MqttTarget::interrupt() {
  interrupted_ = true;
  connection_.interrupt();
}

// The connection's error does not tell an interruption from a loss, after which a new connection would be opened.
Result<void> MqttTarget::take_interruption() {
  if (interrupted_.exchange(false)) return Error{ErrorKind::unavailable, "interrupted"};
  return {};
}

void MqttTarget::disconnect() {
  if (connection_.is_open()) connection_.disconnect(kDisconnectWait);
}

std::size_t MqttTarget::wire_bytes(const DueRecord& record) const {
  const std::size_t base64 = options_.sends_envelope ? record.bytes / 3 : 0;
  const std::size_t body = record.bytes + base64 + (options_.add_time ? options_.add_time->most_added_bytes() : 0);
  return body + (options_.has_properties() && options_.sends_all_properties ? kAllPropertiesBytes : 0);
}

void MqttTarget::note_retain_unavailable() {
  (void)retention().verify(kRetainFinding, system_clock(), [] {
    return std::vector<RetentionFinding>{{Risk::weak, "retain",
                                          "the broker allows no retained messages, so they are sent without the flag; "
                                          "allow them, or remove keep_retain"}};
  });
}

void MqttTarget::report_unread_retained() {
  retention().expire();
  (void)retention().verify(kUnreadRetainedFinding, system_clock(),
                           [this] { return unread_retained_.findings(system_clock().monotonic()); });
}

void MqttTarget::note_discard(Nanoseconds now) {
  if (std::exchange(discarded_at_, now)) return;
  (void)retention().verify(kDiscardsFinding, system_clock(), [] {
    return std::vector<RetentionFinding>{
        {Risk::discards, "no_subscriber", "the broker drops records without a subscriber, unless a rule takes them"}};
  });
}

}  // namespace holdfast
