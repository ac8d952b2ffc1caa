#include "appliance/intake/sources/nats/nats_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <random>
#include <utility>

#include "appliance/intake/sources/nats/stream_backlog.h"
#include "crypto/text.h"
#include "forwarder/clients/nats/nats_config.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/net/backoff.h"
#include "forwarder/targets/nats/provenance_header.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using std::chrono::steady_clock;

constexpr BackoffOptions kBackoff{milliseconds(250), seconds(5)};  // the server is on this machine, or near
constexpr auto kPoll = seconds(1);                                 // for a stream that is not there
constexpr auto kHeldPoll = seconds(5);                             // for an operator to have mended something
constexpr auto kRebindPause = milliseconds(200);
constexpr auto kTick = seconds(1);     // at most, between two looks at what is bound
constexpr auto kSilence = seconds(5);  // three heartbeats and a half
constexpr auto kGoodbye = seconds(1);  // for what is on its way to arrive, and again for what is given back to leave
constexpr auto kGiveBackDelay = seconds(1);
constexpr int kMostBindings = 32;  // on one connection: each leaves a subscription behind
constexpr auto kPauseForArrival = std::chrono::milliseconds(10);
constexpr Nanoseconds kShortestBackoff = std::chrono::seconds(1);
constexpr auto kRefusedPause = std::chrono::seconds(1);  // after a request that was refused, not served
constexpr std::int64_t kFewWaiting = 8;  // below this max_waiting, partly served requests could fill all slots
constexpr int kKeepAlivesPerAckWait = 3;
constexpr auto kConfirmLimit = std::chrono::seconds(5);                      // for all of a batch
constexpr std::string_view kUndecodedHeader = "Holdfast-Undecoded-Headers";  // base64: nothing of a message is lost
constexpr char kReceiptMark = ' ';
constexpr auto kIdleTick = kIdlePull + seconds(3);  // reached only if the end of the request is lost
constexpr auto kProbeRoundTrip = seconds(2);        // over a satellite link
constexpr std::uint64_t kFullAckBatch = 256;        // larger batches would save almost no writes

// Of a binding's inbox: where confirmations of acknowledgements come.
constexpr const char* kConfirmation = ".acknowledged.";
constexpr const char* kProbeReply = ".probe.";

std::string make_receipt(std::uint64_t incarnation, std::string_view reply) {
  return std::to_string(incarnation).append(1, kReceiptMark).append(reply);
}

struct Receipt {
  std::uint64_t incarnation = 0;
  std::string_view reply;
};

std::optional<Receipt> read_receipt(std::string_view text) {
  const std::size_t mark = text.find(kReceiptMark);
  const auto incarnation = parse_decimal<std::uint64_t>(text.substr(0, mark));
  if (!incarnation || mark == text.npos) return std::nullopt;
  return Receipt{*incarnation, text.substr(mark + 1)};
}

bool asked_for(const std::vector<std::string>& subjects, std::string_view subject) {
  return subjects.empty() || any_pattern_matches(subjects, subject);
}

// The last token of a reply's subject, which numbers the request.
std::optional<std::uint64_t> number_of(const NatsMessage& message) {
  const std::string_view subject = message.subject();
  return parse_decimal<std::uint64_t>(subject.substr(subject.rfind('.') + 1));
}

}  // namespace

NatsSource::NatsSource(NatsSourceOptions options, StreamMemory memory)
    : options_(std::move(options)), memory_(std::move(memory)) {
  status_.name = options_.name;
  status_.labels["consumer"] = "";  // until the first bind
  if (!valid_api_name(options_.stream) || !valid_api_name(options_.consumer.name)) {
    status_.state = SourceState::held;
    status_.why = "invalid stream or consumer name; correct `stream` or `consumer`";
    return;
  }
  thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
}

NatsSource::~NatsSource() {
  Connection connection;
  {
    const std::lock_guard lock(mutex_);
    paused_ = true;
    connection = live_;
  }
  if (connection && connection->alive()) {
    const Moment began = steady_clock::now();
    give_back(*connection);
    // A server that is slow to answer must not delay the stop again.
    if (steady_clock::now() - began < 2 * kGoodbye) watch_removals_at_stop(*connection);
  }
  thread_.request_stop();
  if (connection) connection->abort();
  connection.reset();
  if (thread_.joinable()) thread_.join();
  const std::lock_guard lock(mutex_);
  note_unstored();
  removals_.stop();
}

// For the moment at which the messages in hand are dropped.
void NatsSource::note_unstored() {
  std::vector<std::uint64_t> sequences = in_hand_.sequences();
  std::erase_if(sequences, [&](std::uint64_t sequence) { return delayed_.batch().contains(sequence); });
  removals_.note_unread(sequences);
}

// Only a paused source notes a waiting message. It has no use for one that is about to arrive.
void NatsSource::watch_removals(NatsConnection& connection, const StreamInfo& stream, ConsumerInfo consumer) {
  // The stream was asked last, so it may have a message that the consumer had not yet counted.
  if (consumer.pending == 0 && !reads_every_sequence(stream, consumer.config)) {
    const auto reply = consumer_binding_.consumer_info(connection, consumer_);
    const auto* current = reply.ok() ? std::get_if<ConsumerInfo>(&*reply) : nullptr;
    if (current == nullptr || current->created != consumer.created) return;
    consumer.pending = current->pending;
  }
  std::unique_lock lock(mutex_);
  const bool paused = paused_;
  lock.unlock();
  removals_.look(stream, consumer, paused);
  if (!paused || !removals_.needs_waiting_sequence()) return;
  if (const auto waiting = consumer_binding_.waiting_sequence(connection, consumer))
    removals_.note_waiting(stream, *waiting);
}

// Messages of other subjects that have come since the last look must not count as unread after the restart.
void NatsSource::watch_removals_at_stop(NatsConnection& connection) {
  std::unique_lock lock(mutex_);
  const ConsumerInfo known = known_;
  const std::string name = consumer_;
  if (status_.state != SourceState::flowing || known.config.filters.empty()) return;
  lock.unlock();
  const auto stream = ask_stream_info(connection, options_);
  if (!stream) return;
  const auto told = consumer_binding_.consumer_info(connection, name);
  const auto* consumer = told.ok() ? std::get_if<ConsumerInfo>(&*told) : nullptr;
  if (consumer == nullptr || consumer->created != known.created) return;
  if (consumer->pending == 0) return removals_.note_caught_up(stream->last_sequence);
  if (const auto waiting = consumer_binding_.waiting_sequence(connection, *consumer))
    removals_.note_waiting(*stream, *waiting);
}

// What came and was not acknowledged is handed out again soon, not only after ack_wait. Not at once: this connection's
// own requests are still open. Flushed afterwards, or the last acknowledgements may not leave.
void NatsSource::give_back(NatsConnection& connection) {
  send_delayed_acks(connection, /*stopping=*/true);
  await_handed_out(connection, steady_clock::now() + kGoodbye);
  std::vector<std::string> replies;
  {
    const std::lock_guard lock(mutex_);
    if (!connection_) return;  // it is being looked at whether these may be answered at all
    connection_ = nullptr;
    replies = in_hand_.due(Nanoseconds(0), steady_clock::now());
  }
  const std::string later = fmt::format(R"(-NAK {{"delay":{}}})", Nanoseconds(kGiveBackDelay).count());
  for (const std::string& reply : replies) {
    if (!connection.publish(reply, {}, {}, as_bytes(later)).ok()) return;
  }
  if (!replies.empty()) (void)connection.flush(kGoodbye);
}

// Until all that the server has handed out is here, and all that was acknowledged has been taken off: it sends
// messages beside its answers, so that no answer says that those before it have come. The answer can also overtake a
// pull request, so an open request must first be served, or have nothing left to take.
void NatsSource::await_handed_out(NatsConnection& connection, Moment deadline) {
  std::string name;
  {
    const std::lock_guard lock(mutex_);
    name = consumer_;
  }
  while (steady_clock::now() < deadline) {
    const auto told = consumer_binding_.consumer_info(connection, name);
    const auto* consumer = told.ok() ? std::get_if<ConsumerInfo>(&*told) : nullptr;
    std::unique_lock lock(mutex_);
    if (consumer == nullptr) return;
    const bool more_may_come = credit_.open() > 0 && consumer->pending > 0;
    if (!more_may_come && consumer->unacknowledged <= in_hand_.count_since(Moment::max())) return;
    attention_.wait_for(lock, kPauseForArrival);
  }
}

void NatsSource::rest(Nanoseconds time, const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  attention_.wait_for(lock, stop, time, [&] { return stop.stop_requested(); });
}

// Between attempts to connect or bind. A catch-up ends it, because the link may have just come up.
void NatsSource::rest_unless_asked(Nanoseconds time, const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  attention_.wait_for(lock, stop, time, [&] { return goal_.wants_connection; });
  goal_.wants_connection = false;
}

void NatsSource::run(const std::stop_token& stop) {
  Backoff backoff;
  std::mt19937_64 random(std::random_device{}());
  bool connected_before = false;
  while (!stop.stop_requested()) {
    NatsEvents events;
    events.lost = [this] {
      const std::lock_guard lock(mutex_);
      attention_.notify_all();
    };
    events.publish_refused = [this](std::string subject) {
      const std::lock_guard lock(mutex_);
      health_.note_denial(std::move(subject));
    };
    auto made = handshake_.during([&] { return NatsConnection::connect(options_.nats, std::move(events), stop); });
    if (!made.ok()) {
      fail(with_login_files(made.error(), options_.nats).text);
    } else {
      const Connection connection = *std::move(made);
      {
        const std::lock_guard lock(mutex_);
        live_ = connection;
        health_.note_connected();
        if (connected_before) ++reconnects_;
      }
      connected_before = true;
      if (attend(connection, stop)) backoff.reset();
      const std::lock_guard lock(mutex_);
      live_ = nullptr;
    }
    if (!stop.stop_requested()) rest_unless_asked(backoff.next(kBackoff, random()), stop);
  }
}

// As long as the connection lives. True: something was bound on it.
bool NatsSource::attend(const Connection& connection, const std::stop_token& stop) {
  bool bound = false;
  for (int bindings = 0; bindings < kMostBindings && connection->alive() && !stop.stop_requested();) {
    const auto attempt = bind(*connection, stop);
    if (attempt.ok()) {
      bound = true;
      ++bindings;
      serve(connection, stop);
      rest(kRebindPause, stop);
    } else if (attempt.error().kind == ErrorKind::unavailable) {
      fail(attempt.error().text);
      return bound;
    } else {
      const bool no_stream = attempt.error().kind == ErrorKind::not_found;
      refuse(no_stream ? SourceState::no_stream : SourceState::held, attempt.error().text);
      rest_unless_asked(no_stream ? kPoll : kHeldPoll, stop);
    }
  }
  if (!connection->alive()) fail("connection lost; reconnecting");
  return bound;
}

void NatsSource::refuse(SourceState state, std::string why) {
  const std::lock_guard lock(mutex_);
  status_.state = state;
  status_.why = std::move(why);
}

void NatsSource::fail(std::string why) {
  handshake_.note_failure();
  const std::lock_guard lock(mutex_);
  const std::string denied = health_.take_denied_request();
  status_.state = SourceState::connecting;
  status_.why = denied.empty() ? std::move(why) : denial_text(denied);
}

Result<void> NatsSource::bind(NatsConnection& connection, const std::stop_token& stop) {
  const Moment asked_at = steady_clock::now();
  const auto found = consumer_binding_.bind(connection, [&](Nanoseconds time) { rest(time, stop); });
  if (!found) return found.error();
  auto wear = plan_wear(connection, options_, found->stream, consumer_);
  if (!wear) return wear.error();
  note_floor(*found, found->stream.last_sequence, asked_at);
  consumer_binding_.note_beginning(*found);
  enter(connection, *found, *std::move(wear));
  // Only this thread changes the count.
  removals_.note_bound(found->stream, found->consumer, std::exchange(went_back_at_bind_, went_back_) != went_back_);
  watch_progress(connection, found->consumer);
  return {};
}

void NatsSource::enter(NatsConnection& connection, const Found& found, WearPlan wear) {
  const std::size_t max_payload = connection.max_payload();
  const std::lock_guard lock(mutex_);
  auto change = consumer_binding_.enter(found, known_);
  if (!change.find.empty()) count_find(std::move(change.find), change.went_back);
  // What was pulled from another incarnation comes again, and so must what may have been left out.
  if (change.replaced || omitted_at_) {
    ++incarnation_;
    goal_.last_sequence.reset();
    queue_.clear();
    note_unstored();
    in_hand_.forget();
    delayed_.clear();
    omitted_at_.reset();
  }
  ++binding_;
  wear_ = std::move(wear);
  idle_ = false;
  active_at_ = steady_clock::now();
  credit_.forget();
  inbox_ = connection.new_inbox();
  const auto& [its_own, backoff] = std::tie(found.consumer.config.ack_wait, found.consumer.config.backoff);
  ack_wait_ = its_own > Nanoseconds(0) ? its_own : options_.consumer.ack_wait;
  for (const Nanoseconds wait : backoff) ack_wait_ = std::min(ack_wait_, std::max(wait, kShortestBackoff));
  known_ = found.consumer;
  request_ = pull_within_limits(found.consumer.config, options_.batch, max_payload);
  pull_size_.assume(found.stream.bytes / std::max<std::uint64_t>(found.stream.messages, 1));
  health_.note_bound(expiry_warning(found.consumer.config, found.stream, options_.cli()),
                     consumer_binding_.naming().rename_advice(found.stream, consumer_));
  status_.labels["consumer"] = consumer_;
  rebind_ = false;
  status_.state = SourceState::flowing;
  status_.why = found.drift;
  status_.pending = found.consumer.pending;
}

// A consumer that has handed out all that is for it stands still while others fill the stream: of that it hands out
// nothing again. Nor does it of what lies behind a message that we hold, for months perhaps, until the quarantine has
// room for it: where those are all that it misses, the rest is acknowledged.
void NatsSource::note_floor(const Found& found, std::uint64_t end, Moment asked_at) {
  const auto behind = [end](const ConsumerInfo& consumer) {
    const bool at_end = consumer.pending == 0 && consumer.unacknowledged == 0;
    return std::max(acknowledged_up_to(consumer), at_end ? end : 0) + 1;
  };
  // What an earlier consumer was told to have is handed out again by this one.
  const auto last = memory_.last_committed(std::numeric_limits<std::int64_t>::max());
  const std::uint64_t committed = !last.ok()      ? std::numeric_limits<std::uint64_t>::max()
                                  : last->empty() ? 0
                                                  : last->front().sequence;
  const auto until = acknowledged_.see(found.consumer, committed, asked_at);

  const std::lock_guard lock(mutex_);
  ConsumerInfo but_for_ours = found.consumer;
  const bool same = known_.created == found.consumer.created;
  if (same && found.consumer.unacknowledged <= in_hand_.count_since(asked_at)) but_for_ours.unacknowledged = 0;
  floor_ = {options_.stream, std::min(found.stream.first_sequence, behind(found.consumer)), behind(but_for_ours),
            std::nullopt};
  if (!delayed_.batch().empty()) floor_.acknowledged = std::min(floor_.acknowledged, delayed_.batch().begin()->first);
  floor_told_at_ = steady_clock::now();
  if (until) floor_.acknowledged_ago = floor_told_at_ - *until;
  memory_.note(floor_);
}

// Until the connection is lost or something must be looked at anew.
void NatsSource::serve(const Connection& connection, const std::stop_token& stop) {
  std::string inbox;
  std::uint64_t binding = 0, incarnation = 0;
  Nanoseconds tick = kTick;
  {
    const std::lock_guard lock(mutex_);
    inbox = inbox_;
    binding = binding_;
    incarnation = incarnation_;
    tick = std::min<Nanoseconds>({kTick, ack_wait_ / 6, options_.look_every});
  }
  const auto on_message = [=, this](const NatsMessage& message) { arrived(message, binding, incarnation); };
  const auto on_confirmation = [=, this](const NatsMessage& message) { confirmed(message, binding); };
  const auto on_probe_reply = [this](const NatsMessage& message) { probe_answered(message); };
  if (!connection->subscribe(inbox + ".*", on_message)) return;
  if (!connection->subscribe(inbox + kConfirmation + "*", on_confirmation)) return;
  if (!connection->subscribe(inbox + kProbeReply + "*", on_probe_reply)) return;
  {
    const std::lock_guard lock(mutex_);
    connection_ = connection;
  }
  Moment look_at = steady_clock::now() + options_.look_every;
  Moment check_at = steady_clock::now() + options_.check_every;
  while (connection->alive() && !stop.stop_requested()) {
    probe_ack_subject(*connection);
    ask_for_more();
    send_delayed_acks(*connection, /*stopping=*/false);
    keep_alive();
    bool idle = false, checks_goal = false;
    {
      std::unique_lock lock(mutex_);
      await_work(lock, tick, stop);
      idle = idle_;
      credit_.expire(steady_clock::now());
      if (rebind_) break;
      if (omitted_at_ || credit_.silent(steady_clock::now(), kSilence)) look_at = {};
      checks_goal = std::exchange(goal_.wants_check, false);
    }
    if (checks_goal) check_goal(*connection);
    const Moment now = steady_clock::now();
    const bool check = now >= check_at;
    if (now < look_at && !check) continue;
    if (idle) {  // all three requests then leave in one write
      probe_ack_subject(*connection);
      ask_for_more();
    }
    if (!still_good(connection, check)) break;
    look_at = steady_clock::now() + options_.look_every;
    if (check) check_at = now + options_.check_every;
  }
  const std::lock_guard lock(mutex_);
  connection_ = nullptr;  // nothing is asked for or acknowledged before all has been looked at again
}

void NatsSource::await_work(std::unique_lock<std::mutex>& lock, Nanoseconds tick, const std::stop_token& stop) {
  const bool nothing_waits =
      known_.pending == 0 && known_.unacknowledged == 0 && in_hand_.size() == 0 && !paused_ && !omitted_at_;
  // Confirmed acknowledgements cannot be delayed for a probe, so the probes must keep their pace.
  const bool may_idle = !options_.confirmed || !renamable();
  const Moment now = steady_clock::now();
  const bool idle = may_idle && nothing_waits && now - active_at_ >= options_.idle_after;
  set_idle(idle, now);
  attention_.wait_for(lock, stop, idle ? std::min<Nanoseconds>(kIdleTick, options_.check_every) : tick, [&] {
    const Moment woken = steady_clock::now();
    if (goal_.wants_check) return true;
    return rebind_ || omitted_at_ || idle != idle_ || wants_more(woken) || delayed_acks_due(woken) || !live_->alive();
  });
}

// An idle source probes rarely. If a leaf node link has come up meanwhile, an acknowledgement could reach another
// site's consumer, so the first ones wait for the next probe.
void NatsSource::set_idle(bool idle, Moment now) {
  if (!std::exchange(idle_, idle) || idle) return;
  if (renamable()) acks_from_ = now + kProbeRoundTrip;
  attention_.notify_all();
}

// The consumer, and when it is time the stream, are still those that we are bound to. False: look at everything anew.
bool NatsSource::still_good(const Connection& connection, bool check_stream_too) {
  const Moment asked_at = steady_clock::now();
  const std::uint64_t last = consumer_binding_.last_sequence();
  const auto told = consumer_binding_.consumer_info(*connection, consumer_);
  if (!told.ok()) {
    connection->abort();  // it does not even answer this
    return false;
  }
  const auto* consumer = std::get_if<ConsumerInfo>(&*told);
  bool paused = false;
  {
    const std::lock_guard lock(mutex_);
    paused = paused_;
    if (consumer == nullptr || consumer->created != known_.created) return false;
    // Edited: it may hand out less than was asked for. What was known of it before stays, for one that replaces it.
    if (consumer->config != known_.config || consumer->paused) return false;
    if (omitted_at_ && *omitted_at_ < asked_at) {  // it is stored so
      omitted_at_.reset();
      arrived_.notify_all();
    }
    known_ = *consumer;
    status_.pending = consumer->pending;
    credit_.heard(steady_clock::now());
  }
  watch_progress(*connection, *consumer);
  removals_.refresh();
  if (!check_stream_too) {
    if (!paused && !removals_.is_behind() && consumer->pending == 0) return true;
    // A rollback is left to the next check.
    const auto stream = ask_stream_info(*connection, options_);
    if (stream && stream->last_sequence >= consumer->delivered_sequence)
      watch_removals(*connection, *stream, *consumer);
    return true;
  }
  const auto stream = consumer_binding_.recheck_stream(*connection, *consumer);
  if (!stream) return false;
  note_floor({*stream, *consumer}, last, asked_at);
  watch_removals(*connection, *stream, *consumer);
  return true;
}

void NatsSource::begin_catch_up() {
  const std::lock_guard lock(mutex_);
  handshake_.begin_catch_up();
  goal_ = {.began = steady_clock::now(), .wants_check = true, .wants_connection = !connection_};
  attention_.notify_all();
}

CatchUp NatsSource::catch_up() {
  using enum CatchUp::State;
  const std::lock_guard lock(mutex_);
  if (goal_.is_reached) return {done};
  goal_.wants_check = true;
  attention_.notify_all();
  if (status_.state == SourceState::held) return {blocked, status_.why};
  // Binding takes many round trips.
  if (status_.state == SourceState::connecting && (handshake_.is_connecting() || (live_ && status_.why.empty())))
    return {live_ ? connecting : handshake};
  if (status_.state != SourceState::flowing) return {unreachable, status_.why};
  if (!goal_.last_sequence && active_at_ < goal_.began) return {unreachable};
  for (const Alert& alert : health_.alerts(consumer_, known_, false)) {
    if (alert.on_hold && !health_.name_is_shared()) return {blocked, alert.text()};
  }
  return {reading};
}

// A failed request is left to still_good(). Messages that an earlier run did not acknowledge are waited for.
void NatsSource::check_goal(NatsConnection& connection) {
  std::unique_lock lock(mutex_);
  const Goal goal = goal_;
  lock.unlock();
  std::uint64_t last = goal.last_sequence.value_or(0);
  if (!goal.last_sequence) {
    const auto stream = ask_stream_info(connection, options_);
    if (!stream) return;
    last = stream->last_sequence;
  }
  const Moment asked_at = steady_clock::now();
  const auto told = consumer_binding_.consumer_info(connection, consumer_);
  const auto* consumer = told.ok() ? std::get_if<ConsumerInfo>(&*told) : nullptr;
  if (consumer == nullptr) return;
  // The server's pending count can include messages that the stream has since removed.
  const bool all_sent = consumer->delivered_sequence >= last || consumer->pending == 0 ||
                        (consumer->unacknowledged == 0 && !consumer_binding_.has_next_message(connection, *consumer));
  lock.lock();
  if (goal_.began != goal.began || consumer->created != known_.created) return;
  goal_.last_sequence = last;
  const bool all_arrived =
      consumer->floor_sequence >= last || consumer->unacknowledged <= in_hand_.count_since(asked_at);
  const auto committed = std::distance(delayed_.batch().begin(), delayed_.batch().upper_bound(last));
  if (all_sent && all_arrived && std::cmp_less_equal(in_hand_.count_through(last), committed)) goal_.is_reached = true;
}

void NatsSource::watch_progress(NatsConnection& connection, const ConsumerInfo& consumer) {
  StallDetector next(options_.stall_after);
  const Moment now = steady_clock::now();
  {
    const std::lock_guard lock(mutex_);
    health_.note_consumer(consumer);
    const bool back_pressure = paused_ || in_hand_.count_since(now - options_.look_every) > 0;
    if (back_pressure) return health_.stall().reset();
    next = health_.stall();
  }
  next.observe(consumer, now);
  // The server's pending count can include messages that the stream has since removed.
  const bool miscounted =
      next.stalled() && consumer.unacknowledged == 0 && !consumer_binding_.has_next_message(connection, consumer);
  const std::lock_guard lock(mutex_);
  if (miscounted) return health_.stall().reset();
  health_.stall().observe(consumer, now);
}

bool NatsSource::name_may_be_shared() const {
  return consumer_binding_.naming().leaf_network() && consumer_ == kDefaultConsumer;
}

bool NatsSource::renamable() const {
  return known_.config.description == kRenamableDescription || consumer_binding_.naming().is_inherited(consumer_);
}

// Every consumer that receives an acknowledgement replies to it, so a second reply comes from another site.
void NatsSource::probe_ack_subject(NatsConnection& connection) {
  std::string reply;
  {
    const Moment now = steady_clock::now();
    const std::lock_guard lock(mutex_);
    const auto number = health_.next_probe(name_may_be_shared(), now);
    if (!number) return;
    reply = fmt::format("{}{}{}", inbox_, kProbeReply, *number);
  }
  const std::string subject = fmt::format("$JS.ACK.{}.{}{}", options_.stream, consumer_, kProbeSuffix);
  (void)connection.publish(subject, reply, {}, as_bytes("+WPI"));
}

void NatsSource::probe_answered(const NatsMessage& message) {
  if (message.status() != 0 || !message.payload().empty()) return;
  const auto number = number_of(message);
  const std::lock_guard lock(mutex_);
  if (health_.probe_answered(number, steady_clock::now()) && renamable()) {
    rebind_ = true;
    attention_.notify_all();
  }
}

void NatsSource::arrived(const NatsMessage& message, std::uint64_t binding, std::uint64_t incarnation) {
  // A status may have a reply subject too, so it is the reply's form that tells.
  if (const auto ack = parse_ack_subject(message.reply())) {
    delivered(message, *ack, incarnation);
  } else {
    told(message, binding);
  }
}

void NatsSource::delivered(const NatsMessage& message, const AckSubject& ack, std::uint64_t incarnation) {
  Incoming incoming;
  Envelope& envelope = incoming.envelope;
  envelope.source = options_.name;
  envelope.subject = message.subject();
  const ByteView payload = message.payload();
  envelope.payload.assign(payload.begin(), payload.end());
  envelope.origin = {std::string(ack.stream), ack.stream_sequence, ack.timestamp_ns};
  if (auto headers = message.headers()) {
    envelope.headers = *std::move(headers);
    note_omitted_payload(envelope);
  } else {
    incoming.unreadable = Reason::undecodable_headers;
    envelope.headers.push_back({std::string(kUndecodedHeader), to_base64(as_bytes(message.head_bytes()))});
  }
  incoming.receipt = make_receipt(incarnation, message.reply());
  incoming.deliveries = ack.deliveries;
  if (options_.provenance && incoming.unreadable == Reason::none) {
    if (auto restored = restore_from_provenance(envelope)) {
      incoming.key = std::move(restored->key);
      incoming.priority = restored->priority;
    } else {
      incoming.unreadable = Reason::no_provenance;
    }
  }

  const Moment now = steady_clock::now();
  const std::lock_guard lock(mutex_);
  if (incarnation != incarnation_) return;  // of a consumer that is no more: comes again from the new one
  credit_.heard(now);
  credit_.came();
  active_at_ = now;
  set_idle(false, now);
  pull_size_.note(payload.size());
  removals_.note_received(ack.stream_sequence, ack.pending);
  if (!asked_for(options_.consumer.subjects, message.subject())) {  // never acknowledged, nor kept alive
    foreign_ = rebind_ = true;
    attention_.notify_all();
    return;
  }
  if (envelope.payload_omitted && !options_.consumer.headers_only) {  // stored so, or the consumer was edited
    omitted_at_ = now;
    attention_.notify_all();
  }
  known_.delivered_sequence = std::max(known_.delivered_sequence, ack.stream_sequence);
  in_hand_.add(ack.stream_sequence, std::string(message.reply()), now);
  if (ack.deliveries > 1) ++redelivered_;
  health_.note_delivery(ack.deliveries == 1);
  status_.pending = ack.pending;
  queue_.push_back(std::move(incoming));
  if (queue_.size() == 1) arrived_.notify_all();
}

// A status of the server's: a heartbeat, or the end of a request.
void NatsSource::told(const NatsMessage& message, std::uint64_t binding) {
  constexpr int kHeartbeatStatus = 100;
  const NatsHead head = message.head().value_or(NatsHead());
  const std::uint64_t number = number_of(message).value_or(0);
  const std::uint64_t left = parse_decimal<std::uint64_t>(head.value("Nats-Pending-Messages")).value_or(0);

  const Moment now = steady_clock::now();
  const std::lock_guard lock(mutex_);
  if (binding != binding_) return;
  credit_.heard(now);
  health_.note_pull_status();
  if (!message.payload().empty() || head.status == 0 || head.status == kHeartbeatStatus) return;
  const bool was_open = credit_.ended(number, left);
  if (was_open && !ends_served_request(head.status, head.description)) {
    // The consumer or its stream is gone, or it refuses such requests: look, and do not ask in a circle.
    health_.note_pull_rejected(head.status);
    ask_again_at_ = now + kRefusedPause;
    rebind_ = true;
  }
  attention_.notify_all();
}

bool NatsSource::wants_more(Moment now) const {
  if (!connection_ || paused_ || rebind_ || now < ask_again_at_) return false;
  const std::uint64_t open = credit_.open();
  const bool one_at_a_time = idle_ || (known_.config.max_waiting > 0 && known_.config.max_waiting < kFewWaiting);
  return open <= (one_at_a_time ? 0 : pull_size_.within(request_.batch)) &&
         open + queue_.size() <= 2 * pull_size_.within(options_.batch);
}

void NatsSource::ask_for_more() {
  Connection connection;
  std::vector<std::string> inboxes;
  PullRequest request;
  std::string subject;
  {
    const Moment now = steady_clock::now();
    const std::lock_guard lock(mutex_);
    connection = connection_;
    request = idle_ ? idle_pull(request_, known_.config) : request_;
    request.batch = pull_size_.within(request.batch);
    while (wants_more(now)) {
      inboxes.push_back(fmt::format("{}.{}", inbox_, credit_.ask(request.batch, request.expires, now)));
    }
    if (inboxes.empty()) return;
    subject = in_domain(pull_subject(options_.stream, consumer_), options_.domain);
  }
  const std::string text = pull_request(request);
  for (const std::string& inbox : inboxes) {
    if (!connection->publish(subject, inbox, {}, as_bytes(text)).ok()) return;  // lost: the thread sees it
  }
}

Result<std::vector<Incoming>> NatsSource::pull(std::size_t max, Nanoseconds wait) {
  ask_for_more();
  std::vector<Incoming> taken;
  {
    std::unique_lock lock(mutex_);
    arrived_.wait_for(lock, wait, [&] { return (!queue_.empty() && !omitted_at_) || interrupted_; });
    interrupted_ = false;
    const std::size_t count = omitted_at_ ? 0 : std::min(max, queue_.size());
    taken.reserve(count);
    const auto end = queue_.begin() + static_cast<std::ptrdiff_t>(count);
    std::move(queue_.begin(), end, std::back_inserter(taken));
    queue_.erase(queue_.begin(), end);
    status_.pulled += count;
  }
  if (!taken.empty()) ask_for_more();
  return taken;
}

// Whatever comes of it, what is named here is not kept alive any longer: if the server has not heard, it comes again,
// and must be known then: what was told of the stream left out what we held.
Result<void> NatsSource::acknowledge(std::span<const Incoming> committed) {
  Connection connection;
  std::vector<std::string_view> replies;
  replies.reserve(committed.size());
  {
    const std::lock_guard lock(mutex_);
    connection = connection_;
    const Moment now = steady_clock::now();
    const std::uint64_t told = floor_.acknowledged;
    for (const Incoming& incoming : committed) {
      const auto receipt = read_receipt(incoming.receipt);
      if (!receipt || receipt->incarnation != incarnation_) continue;
      const auto ack = parse_ack_subject(receipt->reply);
      if (!ack) continue;
      floor_.acknowledged = std::min(floor_.acknowledged, ack->stream_sequence);
      // A redelivery may mean that acknowledgements are being lost. Delaying it would hide that stall.
      const bool batched = wear_.batch_acks && ack->deliveries == 1;
      if (connection && (batched || now < acks_from_)) {
        delayed_.add(ack->stream_sequence, receipt->reply, batched ? now + options_.low_wear_delay : now);
        ++status_.acknowledged;
      } else {
        in_hand_.remove(ack->stream_sequence);
        replies.push_back(receipt->reply);
      }
    }
    if (delayed_acks_due(now)) attention_.notify_all();
    if (floor_.acknowledged < told) {
      if (floor_.acknowledged_ago) *floor_.acknowledged_ago += now - floor_told_at_;
      floor_told_at_ = now;
      memory_.note(floor_);
    }
  }
  if (!connection) return Error{ErrorKind::unavailable, "cannot acknowledge: not connected"};
  HOLDFAST_TRY(send_acknowledgements(*connection, replies));
  const std::lock_guard lock(mutex_);
  status_.acknowledged += replies.size();
  return {};
}

bool NatsSource::delayed_acks_due(Moment now) const {
  std::uint64_t full_size = pull_size_.within(kFullAckBatch);
  if (const std::int64_t limit = known_.config.max_ack_pending; limit > 0)
    full_size = std::min(full_size, static_cast<std::uint64_t>(limit) / 2);
  return connection_ && !rebind_ && now >= acks_from_ && delayed_.due(now, full_size);
}

void NatsSource::send_delayed_acks(NatsConnection& connection, bool stopping) {
  std::unique_lock lock(mutex_);
  if (!stopping && !delayed_acks_due(steady_clock::now())) return;
  const AckBatch batch = delayed_.batch();
  // A consumer that has reached max_ack_pending resumes after an acknowledgement, but not after a purge.
  const std::int64_t limit = known_.config.max_ack_pending;
  const bool below_limit = limit <= 0 || std::cmp_less(in_hand_.size() + status_.pending, limit);
  if (wear_.batch_acks && below_limit && !stopping) {
    lock.unlock();
    WearPlan next = purge_committed(connection, options_, batch);
    lock.lock();
    const bool denied = health_.take_denied_request().find(".STREAM.PURGE.") != std::string::npos;
    wear_ = denied ? purge_refused(options_) : std::move(next);
  }
  if (!connection_ || rebind_) return;  // the consumer may have been replaced
  for (const auto& [sequence, reply] : batch) {
    delayed_.remove(sequence);
    in_hand_.remove(sequence);
  }
  rebind_ = wear_.stream_changed;
  if (rebind_) return;
  lock.unlock();
  for (const auto& [sequence, reply] : batch) {
    if (!connection.publish(reply, {}, {}, as_bytes("+ACK")).ok()) return;
  }
}

Result<void> NatsSource::send_acknowledgements(NatsConnection& connection, std::span<const std::string_view> replies) {
  std::string inbox;
  std::uint64_t binding = 0;
  if (options_.confirmed) {
    const std::lock_guard lock(mutex_);
    inbox = fmt::format("{}{}{}", inbox_, kConfirmation, ++acknowledging_);
    confirmed_ = 0;
    binding = binding_;
  }
  std::string subject;
  for (const std::string_view reply : replies) {
    subject = reply;
    HOLDFAST_TRY(connection.publish(subject, inbox, {}, as_bytes("+ACK")));
  }
  if (!options_.confirmed) return {};
  std::unique_lock lock(mutex_);
  const auto all = [&] { return confirmed_ >= replies.size(); };
  confirmation_.wait_for(lock, kConfirmLimit, [&] { return all() || binding != binding_ || !connection_; });
  if (all()) return {};
  unconfirmed_ += replies.size() - confirmed_;
  return Error{ErrorKind::unavailable, "the server did not confirm every acknowledgement"};
}

// It says that the server has taken an acknowledgement, not which: they are counted. One that is late counts for
// nothing.
void NatsSource::confirmed(const NatsMessage& message, std::uint64_t binding) {
  const auto number = number_of(message);
  const std::lock_guard lock(mutex_);
  if (binding != binding_ || number != acknowledging_ || message.status() != 0) return;
  ++confirmed_;
  confirmation_.notify_all();
}

void NatsSource::keep_alive() {
  Connection connection;
  std::vector<std::string> due;
  {
    const std::lock_guard lock(mutex_);
    if (!connection_) return;
    connection = connection_;
    due = in_hand_.due(ack_wait_ / kKeepAlivesPerAckWait, steady_clock::now());
  }
  std::uint64_t sent = 0;
  for (const std::string& reply : due) {
    if (!connection->publish(reply, {}, {}, as_bytes("+WPI")).ok()) break;
    ++sent;
  }
  const std::lock_guard lock(mutex_);
  in_progress_sent_ += sent;
}

void NatsSource::pause(bool paused) {
  {
    const std::lock_guard lock(mutex_);
    if (paused_ == paused) return;
    paused_ = paused;
    health_.stall().reset();
  }
  if (!paused) ask_for_more();
}

void NatsSource::interrupt() {
  const std::lock_guard lock(mutex_);
  interrupted_ = true;
  arrived_.notify_all();
}

SourceStatus NatsSource::status() const {
  const std::lock_guard lock(mutex_);
  SourceStatus status = status_;
  if (status.state == SourceState::flowing) status.alerts = health_.alerts(consumer_, known_, name_may_be_shared());
  removals_.report(status);
  handshake_.report(status, options_.nats.connect_limit);
  // The server no longer counts what it has sent, but those messages also wait for space in the spool.
  if (paused_) status.pending += in_hand_.size() - std::min(in_hand_.size(), delayed_.batch().size());
  status.labels["advice"] = wear_.advice;
  status.counters = {{"redelivered", redelivered_},
                     {"reconnects", reconnects_},
                     {"in_progress_sent", in_progress_sent_},
                     {"went_back", went_back_},
                     {"unconfirmed", unconfirmed_}};
  return status;
}

std::optional<Envelope> NatsSource::stored(std::uint64_t sequence) {
  Connection connection;
  {
    const std::lock_guard lock(mutex_);
    connection = connection_;
  }
  return connection ? consumer_binding_.stored(*connection, sequence) : std::nullopt;
}

ConsumerInfo NatsSource::known() const {
  const std::lock_guard lock(mutex_);
  return known_;
}

void NatsSource::forget_known() {
  const std::lock_guard lock(mutex_);
  known_ = {};
}

bool NatsSource::in_hand(std::uint64_t sequence) const {
  const std::lock_guard lock(mutex_);
  return in_hand_.has(sequence);
}

bool NatsSource::handed_out_foreign() {
  const std::lock_guard lock(mutex_);
  return std::exchange(foreign_, false);
}

bool NatsSource::name_is_shared() const {
  const std::lock_guard lock(mutex_);
  return health_.name_is_shared();
}

std::string NatsSource::take_denied_request() {
  const std::lock_guard lock(mutex_);
  return health_.take_denied_request();
}

void NatsSource::note_name(const std::string& consumer) {
  const std::lock_guard lock(mutex_);
  consumer_ = consumer;
  health_.note_renamed();
}

void NatsSource::note_pending(std::uint64_t messages) {
  const std::lock_guard lock(mutex_);
  status_.pending = messages;
}

void NatsSource::note_find(std::string text, bool went_back) {
  const std::lock_guard lock(mutex_);
  count_find(std::move(text), went_back);
}

void NatsSource::count_find(std::string text, bool went_back) {
  if (went_back) ++went_back_;
  ++status_.finds;
  status_.last_find = std::move(text);
}

}  // namespace holdfast
