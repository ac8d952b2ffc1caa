#include "appliance/intake/sources/mqtt/subscriber/subscriber.h"

#include <pthread.h>

#include <algorithm>
#include <functional>
#include <numeric>
#include <utility>

#include "appliance/intake/sources/mqtt/common/mqtt_incoming.h"
#include "crypto/nonce.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/clients/mqtt/mqtt_writer.h"
#include "forwarder/net/backoff.h"
#include "forwarder/settings/login_files.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

// Short, because a broker queues only so much for an absent subscriber.
constexpr BackoffOptions kSubscriberBackoff{.first = 200ms, .cap = 5s};
constexpr Nanoseconds kSubscriberRetry = 1min;     // of a refused filter or a failed save
constexpr Nanoseconds kSubscriberCloseLimit = 5s;  // a stop has 20 s in all
// Between checks while a SUBACK is due or nothing can be read. The shortest keep-alive is longer.
constexpr Nanoseconds kSubscriberCheck = 500ms;
// A slow intake delays QoS 0 messages. One that takes none for so long makes them overflow.
constexpr Nanoseconds kIntakeStalledAfter = 10s;
// A broker sends a backlog one message at a time, and a fast disk would sync every few of them. So pull() waits for a
// full batch as long as messages keep coming.
constexpr Nanoseconds kBurstGap = 2ms;
constexpr Nanoseconds kBurstLimit = 20ms;

constexpr std::size_t kSubscriberPropertyBytes = std::size_t{1} << 20;  // as headers, they can take 13 times as much

// AWS IoT Core closes the connection for a packet with more.
constexpr std::size_t kFiltersPerPacket = 8;

template <typename Filter>
std::vector<std::vector<Filter>> filters_by_packet(const std::vector<Filter>& filters,
                                                   std::size_t most = kFiltersPerPacket) {
  std::vector<std::vector<Filter>> packets;
  for (const Filter& filter : filters) {
    if (packets.empty() || packets.back().size() == most) packets.emplace_back();
    packets.back().push_back(filter);
  }
  return packets;
}

bool has_overlap(const std::vector<std::string>& filters) {
  return std::ranges::any_of(filters, [&](const std::string& filter) {
    return std::ranges::count_if(filters, std::bind_front(mqtt_filters_overlap, std::string_view(filter))) > 1;
  });
}

Nanoseconds subscriber_now() {
  return system_clock().monotonic();
}

Nanoseconds subscriber_wall() {
  return system_clock().wall().since_1970;
}

MqttClientOptions with_client_id(MqttClientOptions options, const std::string& client_id) {
  options.client_id = client_id;
  return options;
}

Error unexpected_from_broker() {
  return coded_error(ErrorKind::unavailable, kMqttProtocolRefused.code, "the broker sent an unexpected packet");
}

}  // namespace

MqttSubscriber::MqttSubscriber(SubscriberOptions options, SpoolGate& gate)
    : options_(std::move(options)),
      session_(options_.load_session()),
      connection_(with_client_id(options_.client, session_.client_id())),
      recent_({options_.name, options_.id, options_.state_dir, options_.client.protocol != MqttVersion::v5}, gate),
      health_(options_.filters, session_.client_id()),
      pulled_at_(subscriber_now()) {
  if (!session_.load_error().empty()) health_.note_unreadable_state(session_.load_error());
  if (const std::uint64_t count = session_.discarded_by_last_stop(); count > 0)
    health_.note_discarded_by_last_stop(count, subscriber_now());
  if (options_.may_be_renamed && !session_.saved_input()) session_losses_.note(SubscriberSession::Loss::abandoned);
  if (options_.time != nullptr || !options_.waited_time.empty()) absence_.emplace(options_.state_dir, options_.id);
  thread_ = std::thread([this] { run(); });
}

MqttSubscriber::~MqttSubscriber() {
  std::unique_lock lock(mutex_);
  closing_ = true;
  changed_.notify_all();
  connection_.wake();
  changed_.wait_for(lock, kSubscriberCloseLimit, [this] { return !connected_; });
  lock.unlock();
  connection_.interrupt();
  thread_.join();
  if (absence_) absence_->save(true);
  recent_.save_at_stop();
  // Nothing can be reported any more, so the next start does that.
  if (const std::uint64_t count = inbox_.unstored_qos0() + qos0_after_close_; count > 0) {
    session_.note_discarded(count);
    (void)session_.save();
  }
}

void MqttSubscriber::run() {
  ::pthread_setname_np(::pthread_self(), "mqtt-source");
  for (Backoff backoff;;) {
    if (connect()) {
      const Nanoseconds began = subscriber_now();
      const Result<void> served = serve();
      connection_.close();
      if (subscriber_now() - began >= SubscriberHealth::kSteadyAfter) backoff.reset();
      const std::lock_guard lock(mutex_);
      update_absence();
      if (!served) health_.note_disconnected(served.error(), connection_.disconnect_reason(), subscriber_now());
      if (connection_.disconnect_reason() == MqttReason::protocol_error) inbox_.note_protocol_error();
      connected_ = false;
      changed_.notify_all();
    }
    handshake_.note_failure();
    const Nanoseconds rest = backoff.next(kSubscriberBackoff, load_le<std::uint64_t>(fresh_nonce().data()));
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, rest, [this] { return closing_ || goal_.wants_connection; });
    if (closing_) return;
    if (std::exchange(goal_.wants_connection, false)) backoff.reset();
  }
}

bool MqttSubscriber::connect() {
  // No Maximum Packet Size is announced: the broker would silently drop larger messages.
  const MqttSessionOptions session{
      .lasting = true,
      .receive_maximum = static_cast<std::uint16_t>(std::min<std::size_t>(2 * options_.batch, UINT16_MAX)),
      .limits = {.payload_bytes = options_.max_payload_bytes, .property_bytes = kSubscriberPropertyBytes}};
  const auto connack = handshake_.during([&] { return connection_.connect(session); });
  if (!connack) {
    std::string why = options_.client.url.address() + ": " + std::string(detail_of(connack.error()));
    why += login_files_note(code_of(connack.error()), {options_.client.password_file, options_.client.tls_cert});
    const std::lock_guard lock(mutex_);
    health_.note_connect_failure(std::move(why));
    return false;
  }
  const bool is_other_broker = !connack->session_present && session_.has_other_url();
  const SubscriberSession::Loss loss = session_.begin_connection(connack->session_present);
  session_losses_.note(loss);
  if (absence_) {
    absence_->begin_connection(connack->session_present, subscriber_wall());
    if (!session_.was_complete()) absence_->expect_retained(subscriber_wall());
    absence_->save(false);
  }
  const std::lock_guard lock(mutex_);
  connected_ = true;
  const bool is_v5 = options_.client.protocol == MqttVersion::v5;
  link_ = {.skips_retained = !is_v5, .has_subscription_ids = is_v5 && connack->subscription_ids_available};
  inbox_.begin_connection();
  recent_.begin_connection(broker_, ++connections_, connack->session_present && loss == SubscriberSession::Loss::none);
  if (is_other_broker) recent_.forget_topics();
  filter_copies_.clear();
  goal_.probe = {};
  goal_.has_response = true;
  goal_.wants_connection = false;
  health_.note_connected(*connack, loss, subscriber_now());
  if (session_.was_complete()) health_.note_subscribed();
  return true;
}

// Returns without an error only when the source is closing.
Result<void> MqttSubscriber::serve() {
  save_session();
  // Also in a resumed session: the broker may have restored an older copy of it. The new filters come first, so that a
  // topic that moves from one filter to another has no gap.
  std::vector<std::size_t> all(options_.filters.size());
  std::iota(all.begin(), all.end(), std::size_t{0});
  subscribe(all);
  for (const std::vector<std::string>& part : filters_by_packet(session_.removed_filters())) {
    const MqttUnsubscribe packet{link_.next_packet_id(), part};
    append_mqtt(connection_.output(), connection_.version(), packet);
    link_.unsubscribing[packet.packet_id] = part;
  }

  for (std::vector<MqttPacket> packets;; packets.clear()) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, kSubscriberCheck, [this] { return closing_ || inbox_.has_acks() || has_space(); });
    const bool closing = closing_, may_read = has_space();
    const std::vector<MqttAck> acks = inbox_.take_acks(closing);
    update_absence();
    const bool pings = take_ping();
    lock.unlock();
    if (absence_) absence_->save(false);
    for (const MqttAck& ack : acks) append_mqtt(connection_.output(), connection_.version(), ack);
    if (closing) break;
    if (pings) connection_.queue_ping();
    HOLDFAST_TRY(exchange(packets, may_read));
  }
  disconnect();
  return {};
}

// Reads until the broker closes, so that it has read the last acknowledgements. It will not resend what it sends at
// QoS 0 meanwhile.
void MqttSubscriber::disconnect() {
  append_mqtt(connection_.output(), connection_.version(), MqttDisconnect{});
  const Nanoseconds until = subscriber_now() + kSubscriberCloseLimit;
  for (bool is_open = true; is_open && subscriber_now() < until;) {
    std::vector<MqttPacket> packets;
    is_open = connection_.poll(packets, kSubscriberCheck).ok();
    for (const MqttPacket& packet : packets) {
      const auto* publish = std::get_if<MqttPublish>(&packet);
      if (publish != nullptr && publish->qos == 0 && !is_retained_repeat(*publish)) ++qos0_after_close_;
    }
  }
}

Result<void> MqttSubscriber::exchange(std::vector<MqttPacket>& packets, bool may_read) {
  if (link_.retry_at && subscriber_now() >= *link_.retry_at) {
    link_.retry_at.reset();
    save_session();
    if (!link_.refused.empty()) subscribe(std::exchange(link_.refused, {}));
  }
  if (!may_read) return connection_.flush();

  Nanoseconds wait = link_.retry_at ? std::max(*link_.retry_at - subscriber_now(), Nanoseconds(0)) : 1h;
  if (!link_.subscribing.empty()) wait = kSubscriberCheck;
  if (absence_ && link_.probes_queue) wait = std::min(wait, absence_->time_to_ping(subscriber_now()));
  const Result<void> polled = connection_.poll(packets, wait);
  // An idle connection may have been dead until its ping was overdue.
  const Nanoseconds silence = options_.client.keep_alive + options_.client.timeout;
  if (absence_) absence_->note_alive(subscriber_wall() - (packets.empty() ? silence : Nanoseconds(0)));
  Result<void> handled;
  // Also those behind an unexpected packet: a message at QoS 0 does not come again.
  for (MqttPacket& packet : packets) {
    if (const Result<void> result = handle(packet); !result) handled = result;
  }
  if (!packets.empty()) arrived_.notify_one();
  if (!polled) return polled.error();
  if (handled && !link_.subscribing.empty() && connection_.is_stalled(0))
    return coded_error(ErrorKind::unavailable, "no_answer", "the broker did not answer the subscription");
  return handled;
}

Result<void> MqttSubscriber::handle(MqttPacket& packet) {
  if (auto* publish = std::get_if<MqttPublish>(&packet)) {
    receive(std::move(*publish));
    return {};
  }
  if (const auto* suback = std::get_if<MqttSuback>(&packet)) return finish_subscribe(*suback);
  if (const auto* unsuback = std::get_if<MqttUnsuback>(&packet)) {
    finish_unsubscribe(*unsuback);
    return {};
  }
  if (std::holds_alternative<MqttPingresp>(packet)) {
    note_ping_response();
    return {};
  }
  // A session that another client began can hold QoS 2 messages.
  const auto* ack = std::get_if<MqttAck>(&packet);
  if (ack == nullptr || ack->type != MqttAckType::pubrel) return unexpected_from_broker();
  append_mqtt(connection_.output(), connection_.version(), MqttAck{MqttAckType::pubcomp, ack->packet_id});
  return {};
}

bool MqttSubscriber::is_retained_repeat(const MqttPublish& publish) const {
  return publish.retain && !publish.dup && link_.skips_retained && session_.was_subscribed_to(publish.topic);
}

void MqttSubscriber::receive(MqttPublish publish) {
  // Under 3.1.1, each SUBSCRIBE repeats the retained messages. One that precedes the SUBACK is left from an earlier
  // connection, and more may be queued behind it. Those cannot be told from repeats, so all are kept.
  if (publish.retain && !link_.has_suback) link_.skips_retained = false;
  if (publish.qos > 0 && !link_.has_suback) link_.has_backlog = true;
  if (publish.retain && session_.note_retained(publish.topic)) save_session();
  const bool is_repeat = is_retained_repeat(publish), is_v5 = options_.client.protocol == MqttVersion::v5;
  // Under MQTT 5, a live message keeps its publisher's flag.
  const bool is_replay = publish.retain && (!is_v5 || (absence_ && absence_->awaits_retained()));
  RecentMessages::Message seen = RecentMessages::describe(publish, broker_, connections_, publish.retain || !is_v5);
  if (is_replay && !is_repeat && (!is_v5 || !session_.was_subscribed_to(publish.topic))) seen.most_replays = 1;
  // Under 3.1.1, later values come without the flag, so a target's broker would retain this one for ever.
  if (!is_v5) publish.retain = false;
  const SubscriberInbox::Ticket ticket = SubscriberInbox::ticket_of(publish);
  const Nanoseconds now = subscriber_now();
  const bool follows_subscription =
      publish.retain && now < link_.replays_until && !session_.was_subscribed_to(publish.topic);

  const std::lock_guard lock(mutex_);
  if (publish.dup && inbox_.is_resend(ticket)) return;
  health_.note_message(publish.topic, publish.qos, now);
  if (skip_if_known(publish, ticket, seen)) return;
  if (is_repeat) {
    inbox_.skip(ticket);
    health_.note_retained_skipped();
  } else if (ticket.qos == 0 && inbox_.is_qos0_full() && is_intake_stalled()) {
    health_.note_dropped(Qos0Loss::not_accepted, now);
  } else {
    // The quarantine gets it without its payload.
    if (ticket.qos == 0 && publish.oversize) health_.note_dropped(Qos0Loss::too_large, now);
    Incoming message = incoming_of(std::move(publish), options_.name, "", origins_);
    message.is_replay = is_replay || follows_subscription;
    mark_if_waited(message.envelope, is_replay);
    recent_.remember(seen, message.envelope.origin);
    inbox_.add(ticket, std::move(message));
  }
}

bool MqttSubscriber::skip_if_known(const MqttPublish& publish, const SubscriberInbox::Ticket& ticket,
                                   const RecentMessages::Message& seen) {
  const std::optional<RecentMessages::Match> match = recent_.find(seen);
  const bool is_waiting = publish.dup && inbox_.adopt_waiting(ticket, publish.payload);
  const bool is_copy = filter_copies_.is_copy(publish, match || is_waiting);
  if (is_waiting) return true;
  if (match && match->is_replay) {
    recent_.remember_replay(seen);
    health_.note_retained_skipped();
  }
  if (match && !match->is_replay && match->unsettled) {
    inbox_.adopt_taken(ticket, *match->unsettled);
  } else if (match || is_copy) {
    inbox_.skip(ticket);
  }
  return match || is_copy;
}

void MqttSubscriber::mark_if_waited(Envelope& message, bool is_replay) {
  if (!absence_ || (!is_replay && !absence_->lasts())) return;
  const Nanoseconds since = is_replay ? kEarliestTrueTime : absence_->since();
  const std::optional<Nanoseconds> time = waited_times_.mark(message, since, system_clock().wall().trusted);
  if (time && *time >= absence_->since()) absence_->note_stated_time(message.subject, *time);
}

void MqttSubscriber::subscribe(const std::vector<std::size_t>& filters) {
  // An identifier applies to a whole packet (Q6).
  const bool needs_ids = link_.has_subscription_ids && has_overlap(options_.filters);
  for (const std::vector<std::size_t>& part : filters_by_packet(filters, needs_ids ? 1 : kFiltersPerPacket)) {
    MqttSubscribe packet{link_.next_packet_id()};
    if (needs_ids) packet.subscription_id = FilterCopies::subscription_id_of(options_.filters[part.front()]);
    packet.subscriptions.reserve(part.size());
    for (const std::size_t index : part)
      packet.subscriptions.push_back({.filter = options_.filters[index],
                                      .retain_handling = MqttRetainHandling::send_if_new,
                                      .retain_as_published = true});
    append_mqtt(connection_.output(), connection_.version(), packet);
    link_.subscribing[packet.packet_id] = part;
  }
}

Result<void> MqttSubscriber::finish_subscribe(const MqttSuback& suback) {
  const auto request = link_.subscribing.extract(suback.packet_id);
  if (request.empty() || suback.reasons.size() != request.mapped().size()) return unexpected_from_broker();
  const std::vector<std::size_t>& filters = request.mapped();
  link_.has_suback = true;
  link_.replays_until = subscriber_now() + std::chrono::seconds(1);
  for (std::size_t place = 0; place < filters.size(); ++place) {
    if (is_failure(suback.reasons[place])) {
      link_.refused.push_back(filters[place]);
      link_.retry_at = subscriber_now() + kSubscriberRetry;
    } else {
      session_.note_granted(options_.filters[filters[place]], link_.has_backlog);
      if (absence_ && !session_.was_complete()) absence_->expect_retained(subscriber_wall());
    }
  }
  save_session();
  const std::lock_guard lock(mutex_);
  for (std::size_t place = 0; place < filters.size(); ++place)
    health_.note_suback(filters[place], suback.reasons[place]);
  if (link_.subscribing.empty()) health_.note_subscribed();
  return {};
}

// A filter that the broker would not remove stays in the list for the next connection.
void MqttSubscriber::finish_unsubscribe(const MqttUnsuback& unsuback) {
  const auto request = link_.unsubscribing.extract(unsuback.packet_id);
  if (request.empty()) return;
  const std::vector<std::string>& filters = request.mapped();
  for (std::size_t place = 0; place < filters.size(); ++place) {
    if (place >= unsuback.reasons.size() || !is_failure(unsuback.reasons[place]))
      session_.note_unsubscribed(filters[place]);
  }
  save_session();
}

// A failure does not stop the source: its messages matter more than the list.
void MqttSubscriber::save_session() {
  const Result<void> saved = session_.save();
  if (!saved) link_.retry_at = subscriber_now() + kSubscriberRetry;
  const std::lock_guard lock(mutex_);
  health_.note_saved(saved);
  health_.note_filters_without_retain(session_.filters_without_retain());
}

bool MqttSubscriber::is_intake_stalled() const {
  return paused_ || subscriber_now() - pulled_at_ >= kIntakeStalledAfter;
}

// Without space, nothing is read. QoS 0 messages are read and dropped if the intake has stalled, because the broker
// would drop them uncounted.
bool MqttSubscriber::has_space() const {
  return !inbox_.is_qos1_full() && (!inbox_.is_qos0_full() || is_intake_stalled());
}

Result<std::vector<Incoming>> MqttSubscriber::pull(std::size_t max, Nanoseconds wait) {
  std::unique_lock lock(mutex_);
  has_stalled_ = has_stalled_ || is_intake_stalled();
  arrived_.wait_for(lock, wait, [this] { return interrupted_ || inbox_.size() > 0; });
  // Under 3.1.1, brokers send too few unacknowledged messages for that to pay.
  if (options_.client.protocol == MqttVersion::v5) {
    const auto is_complete = [&] { return interrupted_ || inbox_.size() >= max || !has_space(); };
    const Nanoseconds limit = subscriber_now() + std::min(wait, kBurstLimit);
    for (std::size_t seen = 0; inbox_.size() > seen && subscriber_now() < limit;) {
      seen = inbox_.size();
      if (arrived_.wait_for(lock, kBurstGap, is_complete)) break;
    }
  }
  const bool was_full = !has_space();
  std::vector<Incoming> batch = inbox_.take(max);
  pulled_ += batch.size();
  pulled_at_ = subscriber_now();
  if (was_full) changed_.notify_all();
  return batch;
}

Result<void> MqttSubscriber::acknowledge(std::span<const Incoming> committed) {
  std::unique_lock lock(mutex_);
  for (const Incoming& message : committed) {
    inbox_.mark_stored(message);
    recent_.settle(RecentMessages::serial_of(message.envelope.origin), true);
  }
  acknowledged_ += committed.size();
  ++batches_;
  health_.note_blocked(inbox_.is_blocked(), subscriber_now());
  if (!connected_ || !inbox_.has_acks()) return {};
  lock.unlock();
  changed_.notify_all();
  connection_.wake();
  return {};
}

bool MqttSubscriber::decline(std::span<const Incoming> messages, std::string_view /*why*/) {
  const std::lock_guard lock(mutex_);
  for (const Incoming& message : messages) {
    if (!message.verdict.taken()) inbox_.mark_blocked(message);
  }
  return false;
}

void MqttSubscriber::pause(bool paused) {
  const std::lock_guard lock(mutex_);
  has_stalled_ = has_stalled_ || paused;
  paused_ = paused;
}

void MqttSubscriber::interrupt() {
  const std::lock_guard lock(mutex_);
  interrupted_ = true;
  arrived_.notify_all();
}

void MqttSubscriber::begin_catch_up() {
  const std::lock_guard lock(mutex_);
  handshake_.begin_catch_up();
  goal_ = {.arrived_before = arrived(), .wants_connection = !connected_};
  changed_.notify_all();
}

CatchUp MqttSubscriber::catch_up() {
  using enum CatchUp::State;
  const std::lock_guard lock(mutex_);
  if (goal_.messages && acknowledged_ < *goal_.messages) return {reading};
  SourceStatus status;
  health_.report(status, subscriber_now());
  if (goal_.messages) return final_answer(status);
  if (connected_) {
    goal_.wants_ping = true;
    connection_.wake();
  }
  const bool responds = connected_ && (goal_.has_response || arrived() > goal_.arrived_before);
  if (responds || acknowledged_ < arrived()) return {reading};
  if (handshake_.is_connecting()) return {handshake};
  return {unreachable, connected_ ? "" : status.why};
}

CatchUp MqttSubscriber::final_answer(const SourceStatus& status) const {
  using enum CatchUp::State;
  if (status.state == SourceState::held) return {blocked, status.why};
  for (const Alert& alert : status.alerts) {
    if (alert.code == "source_not_permitted") return {blocked, alert.text()};
  }
  return {done, goal_.was_silent ? "" : "messages were still arriving; a broker that limits their rate may hold more"};
}

// While the intake stalls, messages wait at the broker as if the subscriber were away.
void MqttSubscriber::update_absence() {
  if (!absence_) return;
  if (std::exchange(has_stalled_, is_intake_stalled()) || is_intake_stalled()) absence_->extend(subscriber_wall());
  if (inbox_.acknowledged() == inbox_.received()) absence_->note_settled(inbox_.received());
  link_.probes_queue = absence_->lasts() && !has_stalled_;
}

// Not before the last SUBACK, which retained messages follow.
bool MqttSubscriber::take_ping() {
  const Nanoseconds now = subscriber_now();
  const bool for_goal = std::exchange(goal_.wants_ping, false) && goal_.probe.may_ping(now);
  if (!link_.subscribing.empty()) return false;
  const bool for_absence = absence_ && link_.probes_queue && absence_->wants_ping(now);
  if (for_goal) goal_.probe.note_ping(inbox_.acknowledged(), now);
  if (for_absence) absence_->note_ping(inbox_.acknowledged(), now);
  return for_goal || for_absence;
}

void MqttSubscriber::note_ping_response() {
  const std::lock_guard lock(mutex_);
  if (absence_) absence_->note_response(inbox_.received());
  goal_.has_response = true;
  goal_.probe.note_response(inbox_.received());
  if (!goal_.probe.is_drained() || goal_.messages) return;
  goal_.messages = arrived();
  goal_.was_silent = goal_.probe.is_silent();
}

SourceStatus MqttSubscriber::status() const {
  SourceStatus status;
  status.name = options_.name;
  status.labels = {{"protocol", mqtt_version_text(options_.client.protocol)}};
  std::unique_lock lock(mutex_);
  status.pulled = pulled_;
  status.acknowledged = acknowledged_;
  status.counters = {{"buffered", inbox_.size()}, {"batches", batches_}};
  health_.report(status, subscriber_now());
  lock.unlock();
  handshake_.report(status, 2 * options_.client.connect_timeout);
  session_losses_.report(status);
  return status;
}

}  // namespace holdfast
