#include "appliance/intake/sources/mqtt/listener/listener_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/intake/sources/listener/listener_source.h"
#include "appliance/intake/sources/mqtt/common/mqtt_incoming.h"
#include "crypto/nonce.h"
#include "crypto/text.h"
#include "forwarder/clients/mqtt/mqtt_own_target.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "forwarder/encoding/hex_escape.h"

namespace holdfast {
namespace {

// Two clients with one id replace each other's connections within seconds. A client that lost its link takes longer.
constexpr Nanoseconds kListenerQuickTakeover = std::chrono::seconds(30);
// Shorter than the alert for a refusal, so that the alert lasts while a client holds an oversize message.
constexpr Nanoseconds kListenerResendAfter = std::chrono::minutes(5);

// A bridge sends its replays without a pause. After one, an equal retained message is a new reading.
constexpr Nanoseconds kListenerReplayPause = std::chrono::seconds(2);
// Mosquitto queues one when it begins to connect, and another after the CONNACK. Those of failed attempts are part of
// its backlog.
constexpr std::uint8_t kListenerBridgeReplays = 2;
// Subscriptions, and messages that a bridge drops, use up packet ids too.
constexpr std::uint16_t kListenerLongestIdStep = 1024;

constexpr std::uint8_t kListenerConnectByte = 0x10, kListenerPublishType = 3;

// A Mosquitto bridge reports its own state with "1" or "0". Under MQTT 5, nothing else marks a bridge.
bool is_listener_bridge_notice(const MqttPublish& packet) {
  return packet.payload_size == 1 && packet.topic.starts_with("$SYS/broker/connection/") &&
         packet.topic.ends_with("/state");
}

std::size_t listener_digest_of(const MqttPublish& packet) {
  const std::hash<std::string_view> hash;
  std::size_t digest = hash(packet.topic) * 31 + hash(as_text(packet.payload));
  for (const Header& header : packet.properties.user) digest = digest * 31 + hash(header.value);
  return digest;
}

}  // namespace

std::span<const RefusalCause> listener_refusal_causes() {
  static constexpr auto kCauses = std::to_array<RefusalCause>({
      {"unauthorized", "the token is missing or unknown",
       "give the client a token from token_file as its password, and the token's name as its user"},
      {"too_large", "the message is too large",
       "raise max_body_bytes, or make the client send smaller messages. Properties are limited to 64 KiB"},
      {"unsupported", "the client asked for an unsupported protocol version, login method or session",
       "use MQTT 3.1, 3.1.1 or 5 with a user and password, and a client id for a lasting session"},
      {"tls_handshake", "the TLS handshake failed",
       "check that the client supports TLS 1.2, trusts tls_cert and has the right time"},
      {"tls_required", "plain MQTT was sent to a TLS port", "turn on TLS in the client"},
      {"tls_not_configured", "TLS was sent to a plain MQTT port",
       "turn off TLS in the client, or set tls_cert and tls_key"},
      {"dropped", "a message at QoS 0 could not be stored, and is lost", "use QoS 1 or 2", RefusalAlerts::never},
      {"timeout", "the client sent or read a packet too slowly", "check the client's link, or raise timeout",
       RefusalAlerts::when_repeated},
      {"incomplete", "the connection ended in the middle of a packet", "check the client's link",
       RefusalAlerts::when_repeated},
      {"too_many_connections", "all connections were in use", "raise max_connections", RefusalAlerts::when_repeated},
      {"busy", "other large messages held all the memory for them", "send fewer large messages at a time",
       RefusalAlerts::when_repeated},
      {"client_id_in_use", "a new connection with the same client id replaced one that had just begun",
       "give each client its own id", RefusalAlerts::when_repeated},
      {"not_accepting", "the spool or the quarantine was full, or the token file was unreadable",
       "resolve that alert; the client resends when it reconnects", RefusalAlerts::never},
      {"own_output", "holdfast has published the message itself", "resolve the alert for the loop",
       RefusalAlerts::never},
      {"own_target", "the client has the id of this holdfast's own MQTT target, so records would loop",
       "give that target the url of its broker. If this is another client, give it its own id"},
      {"malformed", "the packet is not valid MQTT", "check the client's protocol and port. WebSockets do not work"},
  });
  return kCauses;
}

std::unique_ptr<Source> make_mqtt_listener(const MqttListenerOptions& options, SpoolGate& gate) {
  SourceStateFile sessions(options.state_dir, options.id_or_name(), kListenerStateKind);
  return std::make_unique<ListenerSource>(
      options.name, std::make_unique<ListenerContext>(options, std::move(sessions), gate, Progress::now()));
}

ListenerContext::ListenerContext(MqttListenerOptions options_in, SourceStateFile sessions_file, SpoolGate& spool_gate,
                                 Nanoseconds now_in)
    : ListenerProtocol(options_in.server, options_in.token_file, listener_refusal_causes(), options_in.producers_retry,
                       options_in.on_conflict, now_in),
      options(std::move(options_in)),
      sessions(std::move(sessions_file), now_in),
      recent({options.name, options.id_or_name(), options.state_dir}, spool_gate) {
  losses.note(Qos0Loss::last_stop, sessions.dropped_by_last_stop(), now);
  if (options.time != nullptr || !options.waited_time.empty())
    absences.emplace(options.state_dir, options.id_or_name());
}

bool ListenerContext::begins_plain(std::uint8_t byte) const {
  return byte == kListenerConnectByte;
}

std::unique_ptr<ListenerPeer> ListenerContext::make_peer(std::uint64_t id, std::string address) {
  return std::make_unique<ListenerClient>(*this, id, std::move(address));
}

Nanoseconds ListenerContext::next_due() const {
  return std::min(sessions.next_save(), wills.next_due());
}

void ListenerContext::save() {
  sessions.save(now);
  if (absences) absences->save(false);
}

void ListenerContext::save_at_stop() {
  if (absences) absences->save(true);
  sessions.save_at_stop(now);
  recent.save_at_stop();
}

void ListenerContext::report(SourceStatus& status) const {
  status.counters = {{"subscriptions_refused", subscriptions},  // the field has a released name
                     {"wills_ignored", wills_ignored},
                     {"wills_dropped", wills.dropped()},
                     {"bridge_notices", bridge_notices},
                     {"retained_skipped", retained_skipped}};
  sessions.report(status);
  const std::lock_guard lock(losses_mutex);
  losses.report(status);
}

ListenerClient::ListenerClient(ListenerContext& context, std::uint64_t id, std::string address)
    : ListenerPeer(context, std::move(address)),
      context_(context),
      id_(id),
      reader_(MqttLimits{.payload_bytes = context.server.max_body_bytes}) {}

bool ListenerClient::may_begin_message(char byte) const {
  return static_cast<std::uint8_t>(byte) >> 4U == kListenerPublishType;
}

bool ListenerClient::read(std::string_view& input) {
  auto result = reader_.read(input);
  if (result) {
    packet_ = std::move(*result);
  } else {
    refuse_input(reader_.failure(), reader_.version());
  }
  return packet_.has_value();
}

ListenerClient::Step ListenerClient::handle() {
  if (!packet_) return {};
  Step step = handle_packet(*packet_);
  if (!step.must_wait) packet_.reset();
  return step;
}

ListenerClient::Step ListenerClient::handle_packet(MqttPacket& packet) {
  if (!is_logged_in()) {
    if (const auto* request = std::get_if<MqttConnect>(&packet)) return connect(*request);
    refuse_input(MqttReason::protocol_error, version_);
  } else if (auto* message = std::get_if<MqttPublish>(&packet)) {
    return publish(*message);
  } else if (const auto* ack = std::get_if<MqttAck>(&packet); ack != nullptr && ack->type == MqttAckType::pubrel) {
    return release(*ack);
  } else if (std::holds_alternative<MqttPingreq>(packet)) {
    if (has_paused()) note_caught_up();
    append_mqtt(output(), version_, MqttPingresp{});
  } else if (const auto* subscribe = std::get_if<MqttSubscribe>(&packet)) {
    if (notice_id_ == 0) notice_id_ = subscribe->packet_id;
    grant(*subscribe);
  } else if (const auto* unsubscribe = std::get_if<MqttUnsubscribe>(&packet)) {
    if (notice_id_ == 0) notice_id_ = unsubscribe->packet_id;
    const std::vector reasons(unsubscribe->filters.size(), MqttReason::success);
    append_mqtt(output(), version_, MqttUnsuback{unsubscribe->packet_id, reasons});
  } else if (const auto* disconnect = std::get_if<MqttDisconnect>(&packet)) {
    if (const auto expiry = disconnect->session_expiry_seconds)
      context_.sessions.set_expiry(session_key_, id_, *expiry);
    if (disconnect->reason == MqttReason::success) has_will_ = false;
    end_with_will();
  } else {
    refuse_input(MqttReason::protocol_error, version_);
  }
  return {};
}

ListenerClient::Step ListenerClient::connect(const MqttConnect& request) {
  version_ = request.version;
  if (!log_in(request)) return {};
  if (ConnectingMqttTarget::recognise(request.client_id)) {
    refuse_connect("own_target", MqttReason::client_id_not_valid);
    return {};
  }
  MqttConnack reply{.receive_maximum = kListenerReceiveMaximum};
  if (request.client_id.empty()) reply.assigned_client_id = to_hex(fresh_nonce()).substr(0, 22);
  std::string key = ListenerSessions::key_of(token_name(), request.client_id + reply.assigned_client_id);
  ListenerSessions& sessions = context_.sessions;
  if (sessions.connected() >= context_.options.server.max_connections && !sessions.is_connected(key)) {
    count_refusal("too_many_connections");
    end();
    return {};
  }
  const ListenerSessions::Opened opened = sessions.open(key, request, id_, context_.now);
  if (opened.replaced != 0 && opened.replaced_age < kListenerQuickTakeover) count_refusal("client_id_in_use");
  session_key_ = std::move(key);
  session_ = opened.session;
  // Some targets refuse a header with a control character, or with a space at its end.
  const auto is_plain = [](char c, std::size_t) { return static_cast<unsigned char>(c) > ' ' && c != '\x7f'; };
  if (request.client_id.size() <= kMostMqttClientIdBytes) client_id_ = hex_escaped(request.client_id, '%', is_plain);
  client_ = RecentMessages::client_of(token_name(), client_id_);
  if (!client_id_.empty()) context_.recent.begin_connection(client_, id_);
  is_bridge_ = request.bridge;
  if (context_.absences) absent_since_ = context_.absences->since(client_);
  if (const WallTime now = system_clock().wall(); now.trusted) returned_at_ = now.since_1970;
  active_at_ = context_.now;
  context_.wills.cancel(session_key_);
  if (request.will) remember_will(*request.will);
  keep_alive_ = std::chrono::seconds(request.keep_alive_seconds);
  reply.session_present = opened.present;
  append_mqtt(output(), version_, reply);
  return {.replaced = opened.replaced};
}

void ListenerClient::remember_will(const MqttWill& will) {
  // Under $SYS, it is a bridge's notice.
  has_will_ = !will.topic.empty() && !will.topic.starts_with("$SYS/");
  if (has_will_ && context_.options.keeps_wills && ListenerWills::fits(will, context_.options.server.max_body_bytes))
    will_ = std::make_unique<MqttWill>(will);
}

void ListenerClient::release_will() {
  const auto expiry = context_.sessions.expiry_seconds(session_key_, id_);
  if (!expiry) return;  // the client has connected again, and may have announced that
  if (!context_.options.keeps_wills) {
    ++context_.wills_ignored;
    return;
  }
  if (!will_) return context_.wills.note_dropped();
  if (check_token() == Access::denied) return;
  MqttPublish message{.topic = will_->topic, .retain = will_->retain, .properties = will_->properties};
  message.payload.assign(will_->payload.begin(), will_->payload.end());
  context_.wills.add(session_key_,
                     incoming_of(std::move(message), context_.options.name, token_name(), context_.origins, client_id_),
                     context_.now + std::chrono::seconds(std::min(will_->delay_seconds, *expiry)));
}

// Nothing is ever sent to a subscriber, but many clients stop if their subscription is refused.
void ListenerClient::grant(const MqttSubscribe& request) {
  MqttSuback reply{request.packet_id};
  reply.reasons.reserve(request.subscriptions.size());
  for (const MqttSubscription& one : request.subscriptions) {
    const bool is_valid = mqtt_filter_rule(one.filter) == nullptr;
    reply.reasons.push_back(is_valid ? MqttReason::success : MqttReason::topic_filter_invalid);
  }
  context_.subscriptions += request.subscriptions.size();
  append_mqtt(output(), version_, reply);
}

bool ListenerClient::log_in(const MqttConnect& request) {
  if (request.authentication_method) {
    refuse_connect("unsupported", MqttReason::bad_authentication_method);
    return false;
  }
  const Access access = check_login(token_of_login(request.user.value_or(""), request.password.value_or("")));
  if (access == Access::unknown) decline(1);
  if (access == Access::denied) refuse_connect("unauthorized", MqttReason::not_authorized);
  if (access != Access::granted) return false;
  // Before MQTT 5 the client cannot be told an assigned id, so it could never resume its session.
  if (request.client_id.empty() && version_ != MqttVersion::v5 && request.has_lasting_session())
    refuse_connect("unsupported", MqttReason::client_id_not_valid);
  return !has_ended();
}

void ListenerClient::refuse_connect(std::string_view code, MqttReason reason) {
  count_refusal(code, true);
  append_mqtt(output(), version_, MqttConnack{.reason = reason});
  end();
}

void ListenerClient::refuse_input(MqttReason reason, MqttVersion version) {
  version_ = version;
  if (!is_logged_in() && reason == MqttReason::unsupported_protocol_version)
    return refuse_connect("unsupported", reason);
  count_refusal("malformed", is_logged_in());
  end_with_will(reason);
}

ListenerClient::Step ListenerClient::publish(MqttPublish& packet) {
  if (packet.qos == 0) --unhandled_qos0_;
  if (!may_publish(packet)) {
    if (packet.qos == 0) drop(packet.oversize ? Qos0Loss::too_large : Qos0Loss::not_accepted, 1);
    return {};
  }
  if (packet.oversize) return refuse_properties(packet);
  if (is_listener_bridge_notice(packet)) {
    is_bridge_ = true;
    notice_id_ = packet.packet_id;
    Step step = acknowledge_without_storing(packet);
    if (!step.must_wait) ++context_.bridge_notices;
    return step;
  }
  const bool was_queued = note_packet_id(packet.packet_id);
  const RecentMessages::Message seen = describe(packet);
  if (const auto match = context_.recent.find(seen)) return skip_known(packet, seen, *match);
  const ListenerSessions::MessageId id{session_, packet.packet_id};
  const std::size_t digest = packet.qos == 2 ? listener_digest_of(packet) : 0;
  if (const auto* earlier = packet.qos == 2 ? context_.sessions.find_unreleased(id) : nullptr) {
    if (!earlier->stored) return {.must_wait = true};
    // Anything else is a new message, from a client that has lost its state and counts from the start.
    if (packet.dup && earlier->digest == digest) return acknowledge_without_storing(packet);
  }
  const bool wants_report =
      std::erase_if(packet.properties.user, [](const Header& one) { return one.name == kListenerReportProperty; }) > 0;
  Receipt receipt{packet.qos, packet.packet_id};
  Incoming message = incoming_of(std::move(packet), context_.options.name, token_name(), context_.origins, client_id_);
  if (was_queued) mark_as_queued(seen, message);
  // Also if it is declined, because a reused packet id ends its client's run.
  context_.recent.remember(seen, message.envelope.origin);
  const RecentMessages::Serial serial = RecentMessages::serial_of(message.envelope.origin);
  if (!context_.inbox.is_accepting()) {
    context_.recent.settle(serial, false);
    decline(receipt.qos);
    return {};
  }
  if (receipt.qos == 2) context_.sessions.add_unreleased(id, digest);
  if (receipt.qos > 0) ++unacknowledged_;
  receipt.reply = fmt::format_int(serial).c_str();
  return {.message = std::move(message),
          .receipt = std::move(receipt),
          .wish = wants_report ? ListenerWish::report : ListenerWish::none};
}

bool ListenerClient::has_paused() const {
  return unacknowledged_ == 0 && context_.now - active_at_ >= kListenerReplayPause;
}

// A bridge sends its backlog first, with ids before that of its notice (Q5).
RecentMessages::Message ListenerClient::describe(const MqttPublish& packet) {
  if (client_id_.empty()) return {};
  const bool is_new = notice_id_ != 0 && packet.qos > 0 && static_cast<std::int16_t>(packet.packet_id - notice_id_) > 0;
  if (has_paused() || (is_new && !packet.retain)) awaits_replays_ = false;
  has_passed_backlog_ = has_passed_backlog_ || is_new;
  active_at_ = context_.now;
  RecentMessages::Message seen = RecentMessages::describe(packet, client_, id_, is_bridge_ && packet.retain);
  seen.awaits_release = packet.qos == 2;
  seen.most_replays = awaits_replays_ && (has_passed_backlog_ || packet.qos == 0) ? kListenerBridgeReplays : 0;
  return seen;
}

// T5. A bridge numbers each message when it queues it, so those of its backlog do not continue the id of its notice.
bool ListenerClient::note_packet_id(std::uint16_t id) {
  if (!is_bridge_ || id == 0 || notice_id_ == 0 || !context_.absences) return false;
  context_.absences->note_message();
  if (static_cast<std::uint16_t>(id - (live_id_ != 0 ? live_id_ : notice_id_)) > kListenerLongestIdStep) return true;
  live_id_ = id;
  note_caught_up();
  return false;
}

void ListenerClient::mark_as_queued(RecentMessages::Message seen, Incoming& message) {
  // Each failed attempt to connect queues the retained messages again.
  seen.most_replays = UINT8_MAX;
  const auto match = context_.recent.find(seen);
  message.is_replay = match && match->is_replay;
  const Nanoseconds since = message.is_replay ? kEarliestTrueTime : absent_since_;
  const auto time = context_.waited_times.mark(message.envelope, since, system_clock().wall().trusted);
  if (time && *time > returned_at_) message.envelope.reading = {};
}

void ListenerClient::note_caught_up() {
  if (is_bridge_ && context_.absences) context_.absences->note_caught_up(client_, system_clock().wall().since_1970);
}

ListenerClient::Step ListenerClient::skip_known(const MqttPublish& packet, const RecentMessages::Message& seen,
                                                const RecentMessages::Match& match) {
  if (match.unsettled) {
    if (packet.qos == 0) ++unhandled_qos0_;
    return {.must_wait = true};
  }
  Step step = acknowledge_without_storing(packet);
  if (step.must_wait || !match.is_replay) return step;
  context_.recent.remember_replay(seen);
  ++context_.retained_skipped;
  return step;
}

// No setting would admit it, so the client must not keep it. Only MQTT 5 has properties, and it can read the code.
ListenerClient::Step ListenerClient::refuse_properties(const MqttPublish& packet) {
  if (packet.qos > 0 && unacknowledged_ > 0) return {.must_wait = true};
  count_refusal("too_large", true);
  if (packet.qos == 0) {
    drop(Qos0Loss::too_large, 1);
  } else {
    write_acknowledgement({packet.qos, packet.packet_id}, {.is_refused = true, .report = kListenerLargeProperties});
  }
  return {};
}

bool ListenerClient::may_publish(const MqttPublish& packet) {
  const Access access = check_token();
  if (access == Access::unknown) {
    if (packet.qos > 0) decline(packet.qos);
    return false;
  }
  if (access != Access::granted) {
    if (access == Access::denied) count_refusal("unauthorized", true);
    end(MqttReason::not_authorized);
    return false;
  }
  if (packet.properties.topic_alias) {
    refuse_input(MqttReason::topic_alias_invalid, version_);
    return false;
  }
  const bool is_too_large = packet.payload_size > context_.server.max_body_bytes;
  if (is_too_large) refuse_oversize(packet);
  return !is_too_large;
}

// Closing tells a client that waits for this one message. One that resends it would then never get past it, so a repeat
// stays unacknowledged while later messages are accepted. The client keeps it until the limit is raised.
void ListenerClient::refuse_oversize(const MqttPublish& packet) {
  count_refusal("too_large", true);
  if (packet.qos == 0) return;
  if (!packet.dup) return end(MqttReason::packet_too_large);
  resend_at_ = context_.now + kListenerResendAfter;
}

void ListenerClient::decline(std::uint8_t qos) {
  if (qos == 0) return drop(Qos0Loss::not_accepted, 1);
  if (!std::exchange(declined_, true)) count_refusal("not_accepting", true);
  end();
}

void ListenerClient::drop(Qos0Loss cause, std::uint64_t messages) {
  if (context_.inbox.is_stopping()) return context_.sessions.note_dropped_by_stop(messages);
  // An oversize message has a refusal of its own.
  for (std::uint64_t i = 0; cause != Qos0Loss::too_large && i < messages; ++i) count_refusal("dropped", true);
  const std::lock_guard lock(context_.losses_mutex);
  context_.losses.note(cause, messages, context_.now);
}

void ListenerClient::close() {
  end();
  if (is_logged_in()) drop(Qos0Loss::disconnect, std::exchange(unhandled_qos0_, 0));
  reader_ = MqttReader(MqttLimits{});
  packet_.reset();
}

ListenerClient::Step ListenerClient::acknowledge_without_storing(const MqttPublish& packet) {
  if (packet.qos == 0) return {};
  // Acknowledgements keep the order of their messages.
  if (unacknowledged_ > 0) return {.must_wait = true};
  write_acknowledgement({packet.qos, packet.packet_id}, {});
  return {};
}

ListenerClient::Step ListenerClient::release(const MqttAck& packet) {
  const ListenerSessions::MessageId id{session_, packet.packet_id};
  // A client that did not wait for PUBREC must not get PUBCOMP before the sync.
  if (const auto* known = context_.sessions.find_unreleased(id); known != nullptr && !known->stored)
    return {.must_wait = true};
  context_.sessions.release(id);
  context_.recent.release(client_, packet.packet_id);
  // An unknown id is one from before a restart, whose message is stored.
  append_mqtt(output(), version_, MqttAck{MqttAckType::pubcomp, packet.packet_id});
  return {};
}

void ListenerClient::settle(const Receipt& receipt, const ListenerOutcome& outcome) {
  context_.recent.settle(parse_decimal<RecentMessages::Serial>(receipt.reply).value_or(0),
                         outcome.stored && !outcome.is_refused);
  active_at_ = context_.now;
  if (receipt.qos == 2) {
    const ListenerSessions::MessageId id{session_, static_cast<std::uint16_t>(receipt.id)};
    if (!outcome.stored || outcome.is_refused) {
      context_.sessions.release(id);
    } else if (auto* known = context_.sessions.find_unreleased(id)) {
      known->stored = true;
    }
  }
  if (outcome.is_own_output) {
    refuse_own_output(receipt);
  } else if (!outcome.stored) {
    decline(receipt.qos);
  }
  if (receipt.qos == 0) return;
  if (outcome.stored) write_acknowledgement(receipt, outcome);
  --unacknowledged_;
  write_farewell();
}

// Own output is recognised by a property, so the client speaks MQTT 5 and can read the code.
void ListenerClient::refuse_own_output(const Receipt& receipt) {
  count_refusal("own_output", true);
  if (receipt.qos == 0) return;
  ListenerOutcome refusal;
  refusal.is_refused = true;
  refusal.report = kMqttOwnOutputReason;
  write_acknowledgement(receipt, refusal);
}

void ListenerClient::write_acknowledgement(const Receipt& receipt, const ListenerOutcome& outcome) {
  const MqttAckType type = receipt.qos == 1 ? MqttAckType::puback : MqttAckType::pubrec;
  const MqttReason reason = outcome.is_refused ? MqttReason::implementation_specific_error : MqttReason::success;
  append_mqtt(output(), version_, MqttAck{type, static_cast<std::uint16_t>(receipt.id), reason, outcome.report});
}

void ListenerClient::end_for(Ending cause) {
  if (cause == Ending::link) return end_with_will();
  end(cause == Ending::replaced ? std::optional(MqttReason::session_taken_over) : std::nullopt);
}

void ListenerClient::end(std::optional<MqttReason> reason) {
  if (!set_ended() || !is_logged_in()) return;
  if (context_.inbox.is_stopping() && has_paused()) note_caught_up();
  context_.sessions.close(session_key_, id_, context_.now);
  context_.recent.end_connection(client_, id_);
  if (version_ == MqttVersion::v5) farewell_ = reason;
  write_farewell();
}

void ListenerClient::end_with_will(std::optional<MqttReason> reason) {
  if (has_will_ && !has_ended() && !context_.inbox.is_stopping()) release_will();
  end(reason);
}

void ListenerClient::write_farewell() {
  if (!is_finished() || !farewell_) return;
  append_mqtt(output(), version_, MqttDisconnect{.reason = *farewell_});
  farewell_.reset();
}

}  // namespace holdfast
