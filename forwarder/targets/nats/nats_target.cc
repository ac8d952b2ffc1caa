#include "forwarder/targets/nats/nats_target.h"

#include <fmt/format.h>

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <map>
#include <vector>

#include "crypto/text.h"
#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/net/bounded_call.h"
#include "forwarder/send_queue.h"
#include "forwarder/targets/nats/nats_duplicate.h"
#include "forwarder/targets/nats/nats_upstream.h"
#include "spool/base/error_code.h"
#include "forwarder/targets/nats/nats_wire.h"

namespace holdfast {
namespace {

using std::chrono::steady_clock;

constexpr auto kLook = std::chrono::milliseconds(250);  // how often a wait looks for bytes that moved
constexpr std::size_t kPublishesBetweenLooks = 64;      // at what has been answered
constexpr auto kProbeLimit = std::chrono::seconds(5);
// A proxy can acknowledge bytes long before it has passed them on. This many earn one more progress limit: by default,
// 1 KiB a second.
constexpr std::size_t kBytesPerLimit = 8u << 10;
constexpr std::size_t kTlsRecord = 16u << 10;  // the server may need this much before it can read any of it
constexpr int kStallLimits = 4;                // a full buffer on the path makes room in large steps
constexpr std::size_t kMaxSamples = 64;        // batches during which a second response is still recognised
constexpr int kElectionLimits =
    3;  // progress limits within which a cluster elects a leader or reports that it has none
constexpr auto kOverlapWait = std::chrono::milliseconds(500);  // for a source stream's response over a leaf connection

// Of a confirmation, or 0. This runs once per record, so it avoids parsing the JSON again.
std::uint64_t sequence_in(std::string_view json) {
  json.remove_prefix(std::min(json.find_first_of("0123456789", json.find(R"("seq":)")), json.size()));
  return parse_decimal<std::uint64_t>(json.substr(0, json.find_first_of(", }"))).value_or(0);
}

// Nothing responded in time, or the server reported that nothing listens.
bool is_missing_response(const Outcome& outcome) {
  const std::string_view code = outcome.state;
  return code == "no_answer" || code == "no_stream";
}

Error interrupted() {
  return {ErrorKind::unavailable, "interrupted"};
}

// A device's copies of its own records have a provenance too.
bool is_relayed_record(const DueRecord& record, const Spool* spool) {
  if (record.refill == 0 || spool == nullptr) return record.from_other_device();
  const std::string& site = record.site(spool->site());
  return site != spool->site() && std::ranges::count(spool->former_sites(), site) == 0;
}

}  // namespace

// What the library's threads bring, and the connection that they bring it from. A number is given to one request, ever.
struct NatsTarget::Link {
  struct Answer {
    std::uint64_t number = 0;
    std::optional<Outcome> outcome;                  // to a publish; nothing: not JetStream's
    std::optional<ApiReply<StoredContent>> content;  // to a look at what is there
    StreamId responder = {};
    std::uint64_t sequence = 0;  // of a confirmation
  };

  std::string inbox;  // of publishes
  std::string looks;  // at a key's last message
  std::uint64_t next_number = 1;
  NatsApi api;
  const Round* round = nullptr;
  std::map<std::uint64_t, StreamId> samples;  // who responded to one publish of each recent batch

  std::mutex mutex;
  std::condition_variable changed;
  std::vector<Answer> answers;
  std::vector<std::string> refused;  // subjects that the user may not publish to
  bool lost = false;
  bool woken = false;

  std::unique_ptr<NatsConnection> connection;  // last: goes first, and no callback runs after

  static std::optional<std::uint64_t> number_in(const NatsMessage& message, const std::string& before) {
    const std::string_view subject = message.subject();
    return parse_decimal<std::uint64_t>(subject.substr(std::min(before.size() + 1, subject.size())));
  }
  void answered(const NatsMessage& message) {
    const auto number = number_in(message, inbox);
    const std::string_view json = as_text(message.payload());
    if (!number) return;
    add({*number, outcome_of_answer(message.status(), json), std::nullopt, parse_responder(json), sequence_in(json)});
  }
  void looked(const NatsMessage& message) {
    const auto number = number_in(message, looks);
    if (!number) return;
    // Nobody there to ask says as much as an answer that is none.
    add({*number, std::nullopt,
         message.status() == 0 ? parse_stored_content(as_text(message.payload()))
                               : ApiReply<StoredContent>(ApiError{})});
  }
  void wake() {
    const std::lock_guard lock(mutex);
    woken = true;
    changed.notify_all();
  }

 private:
  void add(Answer answer) {
    const std::lock_guard lock(mutex);
    answers.push_back(std::move(answer));
    if (answers.size() == 1) changed.notify_all();
  }
};

// What became of each record of the window so far.
struct NatsTarget::Round {
  // A record is put; where a bucket has its key already, that is looked at, and it may be put once more. Each step of
  // each place has a number of its own.
  enum Step : std::uint64_t { first_put, look, second_put, steps };
  struct Next {
    std::size_t place = 0;
    Step step = look;
    std::optional<std::uint64_t> revision = {};  // to be put on; for a look, the sequence in place of the last message
  };
  struct Slot {
    bool reported = false;
    std::string subject;  // as published
    std::size_t bytes = 0;
    NatsCatalog::Stream* stream = nullptr;
    bool sent = false;
    bool has_no_stream = false;  // as in NatsUpstream::Route
    Step step = first_put;     // of its latest request
    std::uint64_t serial = 0;  // likewise: its position on the connection
  };
  struct Request {
    std::size_t place = 0;
    std::uint64_t serial = 0;
    Moment sent_at;
  };
  // The oldest open request, since the server is known to have it.
  struct Overtaken {
    std::uint64_t serial = 0;
    std::uint64_t last_answered = 0;  // at that time
    Moment since;
  };

  Round(std::span<const Delivery> records, const Report& to, Link& on, NatsTarget& owner)
      : report(to),
        link(on),
        target(owner),
        upstream(*owner.upstream_),
        options(owner.options_),
        first(on.next_number),
        waiting(owner.urgent_first()) {
    grow(records);
    link.round = this;
  }
  ~Round() { link.round = nullptr; }
  Round(const Round&) = delete;
  Round& operator=(const Round&) = delete;

  std::span<const Delivery> window;
  const Report& report;
  Link& link;
  NatsTarget& target;
  NatsUpstream& upstream;
  const NatsTargetOptions& options;
  const std::uint64_t first;  // the number of the first record's publish
  SendQueue waiting;
  std::vector<Slot> slots;
  std::deque<Request> requests;  // in the order of sending; the first is open after oldest_request()
  std::uint64_t last_serial = 0, last_answered = 0;
  std::optional<Overtaken> overtaken;
  Moment answered_at = steady_clock::now(), grown_at = answered_at;
  std::map<std::size_t, Outcome> fallbacks;  // by place: the outcome if no better response arrives
  std::map<std::size_t, std::string> looks;  // by place: the API subject on which the stored message is requested
  std::map<std::uint64_t, StreamId> bystanders;  // by number: a responder that did not settle the record
  std::optional<std::size_t> confirmed;          // the place of the first record that the intended stream confirmed
  bool sampled = false;
  bool any_answered = false;    // something has responded to a record
  bool any_unanswered = false;  // nothing has responded to a record for which a stream may exist
  std::vector<Next> next;       // what the answers ask for
  std::size_t published = 0;
  std::size_t open = 0;
  Moment moved_at = steady_clock::now();
  std::uint64_t arrived = 0;
  std::size_t max_payload = 0;
  HeaderBlock headers;   // reused for each publish
  std::string reply_to;  // likewise

  std::uint64_t number(std::size_t place, Step step) const { return first + place * steps + step; }

  void grow(std::span<const Delivery> records) {
    const std::size_t more = records.size() - window.size();
    window = records;
    open += more;
    link.next_number += more * steps;
    slots.resize(records.size());
    waiting.extend(records);
  }
  void ask_for_more() {
    grown_at = steady_clock::now();
    grow(target.grown(window));
  }
  bool is_time_to_grow() const { return steady_clock::now() - grown_at >= kGrowInterval; }

  void note_request(std::size_t place, Step step) {
    slots[place].step = step;
    slots[place].serial = ++last_serial;
    moved_at = steady_clock::now();
    requests.push_back({place, last_serial, moved_at});
  }
  bool is_open(const Request& request) const {
    return !slots[request.place].reported && slots[request.place].serial == request.serial;
  }
  const Request* oldest_request() {
    while (!requests.empty() && !is_open(requests.front())) requests.pop_front();
    return requests.empty() ? nullptr : &requests.front();
  }
  void give_up_until(std::uint64_t serial) {
    for (; !requests.empty() && requests.front().serial <= serial; requests.pop_front()) {
      if (!is_open(requests.front())) continue;
      const auto fallback = fallbacks.find(requests.front().place);
      settle(requests.front().place, fallback == fallbacks.end() ? hold_lane("no_answer") : fallback->second);
    }
  }
  // Responses to later requests must not keep one open for ever. A stream that is merely behind responds in order, so
  // its oldest request keeps changing.
  void give_up_overtaken() {
    const Request* oldest = oldest_request();
    if (oldest == nullptr || oldest->serial > last_answered) return;
    const Moment now = steady_clock::now();
    if (!overtaken || overtaken->serial != oldest->serial) overtaken = {oldest->serial, last_answered, now};
    const Slot& slot = slots[oldest->place];
    const std::size_t download = slot.step == look ? std::min(slot.bytes / kBytesPerLimit, target.max_allowance_) : 0;
    if (now - overtaken->since >= options.progress_limit * static_cast<std::int64_t>(1 + download))
      give_up_until(overtaken->last_answered);
  }
  // New requests keep bytes moving, even if none of them gets a response.
  bool is_stalled() {
    const Moment now = steady_clock::now();
    if (now - moved_at >= options.progress_limit) return true;
    const Request* oldest = oldest_request();
    return oldest != nullptr && now - requests.back().sent_at < options.progress_limit &&
           now - std::max(oldest->sent_at, answered_at) >= options.progress_limit;
  }

  void settle(std::size_t place, const Outcome& outcome) {
    if (std::exchange(slots[place].reported, true)) return;
    --open;
    if (outcome.kind == OutcomeKind::hold_lane) upstream.not_accepted(slots[place].stream);
    if (!slots[place].sent) {
      target.note_unsent(place);
    } else if (!is_missing_response(outcome)) {
      any_answered = true;
    } else if (!slots[place].has_no_stream) {
      any_unanswered = true;
    }
    report(place, outcome);
  }
  // Answers to earlier rounds are dropped: those records are on their way again, or settled.
  Result<void> hear(std::vector<Link::Answer> answers, const std::vector<std::string>& refused) {
    for (Link::Answer& answer : answers) {
      const auto sample = link.samples.find(answer.number);
      if (sample != link.samples.end() && answer.outcome && is_accepted(*answer.outcome))
        upstream.confirmed_twice(sample->second, answer.responder);
      if (sample != link.samples.end()) upstream.also_responded(answer.responder);
      if (answer.number < first || answer.number - first >= window.size() * steps) continue;
      const auto place = static_cast<std::size_t>((answer.number - first) / steps);
      const auto step = static_cast<Step>((answer.number - first) % steps);
      if (step == slots[place].step) last_answered = std::max(last_answered, slots[place].serial);
      HOLDFAST_TRY(hear_one(place, step, answer));
      if (!slots[place].reported) bystanders.try_emplace(answer.number, answer.responder);
    }
    for (const std::string& subject : refused) hear_refusal(subject);
    if (!answers.empty() || !refused.empty()) moved_at = answered_at = steady_clock::now();
    return {};
  }
  Result<void> hear_arrived() {
    std::vector<Link::Answer> answers;
    std::vector<std::string> refused;
    {
      const std::lock_guard lock(link.mutex);
      answers.swap(link.answers);
      link.answers.reserve(answers.size());
      refused.swap(link.refused);
    }
    return hear(std::move(answers), refused);
  }

  // In progress limits: how long the bytes that precede the next response may need on a slow link.
  std::size_t allowance() const {
    std::size_t largest = 0, total = 0;
    for (const Slot& slot : slots) {
      if (slot.reported) continue;
      largest = std::max(largest, slot.bytes);
      total += slot.bytes;
    }
    return std::min(std::min(total, largest + kTlsRecord) / kBytesPerLimit, target.max_allowance_);
  }
  Nanoseconds allowed_time() const { return options.progress_limit * static_cast<std::int64_t>(allowance()); }

  // A source stream's response usually follows the upstream's, and would go unread until the next batch.
  Result<void> await_overlap() {
    if (!confirmed || !upstream.suspects_overlap(slots[*confirmed].subject)) return {};
    const Moment deadline = steady_clock::now() + kOverlapWait;
    while (!upstream.overlaps()) {
      std::unique_lock lock(link.mutex);
      link.changed.wait_until(lock, deadline, [&] { return !link.answers.empty() || link.lost || link.woken; });
      if (link.answers.empty()) break;
      auto answers = std::exchange(link.answers, {});
      lock.unlock();
      HOLDFAST_TRY(hear(std::move(answers), {}));
    }
    return {};
  }

  void look_at_bytes() {
    const std::uint64_t now_arrived = link.connection->bytes_arrived();
    if (now_arrived != arrived) moved_at = steady_clock::now();
    arrived = now_arrived;
  }

 private:
  Result<void> hear_one(std::size_t place, Step step, Link::Answer& answer) {
    if (slots[place].reported) return {};  // its payload is gone
    if (answer.content) {
      hear_content(place, *answer.content);
    } else if (!answer.outcome) {
      fallbacks.try_emplace(place, hold_lane("not_a_stream"));
    } else if (is_accepted(*answer.outcome)) {
      return hear_confirmation(place, answer);
    } else {
      hear_error(place, step, answer);
    }
    return {};
  }
  Result<void> hear_confirmation(std::size_t place, Link::Answer& answer) {
    const Slot& slot = slots[place];
    const std::string& origin = window[place].record->envelope.origin.stream;
    auto verdict = upstream.confirmed_by(answer.responder, slot.stream, slot.subject, origin);
    if (!verdict.ok()) return verdict.error();
    if (verdict->hold) {
      fallbacks.try_emplace(place, *std::move(verdict->hold));
      return {};
    }
    take_sample(answer);
    if (!confirmed) confirmed = place;
    if (const auto other = bystanders.find(answer.number); other != bystanders.end())
      upstream.also_responded(other->second);
    NatsCatalog::Stream& stream = *verdict->stream;
    if (!options.to.bucket) {  // a bucket needs no consumer to keep a value
      auto wait = upstream.catalog().recheck(stream, kElectionLimits * options.progress_limit);
      if (!wait.ok()) return wait.error();
      if (*wait) {
        settle(place, **std::move(wait));
        return {};
      }
    }
    stream.last_sequence = std::max(stream.last_sequence, answer.sequence);
    if (auto hold = upstream.catalog().check(stream, slot.subject, slot.bytes)) {
      settle(place, *std::move(hold));
    } else if (answer.outcome->kind == OutcomeKind::duplicate &&
               upstream.catalog().may_have_discarded(stream, slot.subject, answer.sequence)) {
      settle(place, with_detail(hold_lane("in_progress"),
                                "the stream remembers the id of a record that it may have discarded; the record is "
                                "stored once the stream's duplicate_window has passed"));
    } else if (answer.outcome->kind == OutcomeKind::duplicate) {
      hear_duplicate(place, answer, stream);
    } else {
      settle(place, *std::move(answer.outcome));
    }
    return {};
  }
  // The server has compared only the id. A stream whose settings cannot be read is not asked for its message either.
  void hear_duplicate(std::size_t place, Link::Answer& answer, NatsCatalog::Stream& stream) {
    Outcome outcome = *std::move(answer.outcome);
    if (options.to.skips_existing) outcome.reason = Reason::discarded;
    const bool is_bucket = options.to.bucket.has_value();
    if (looks.contains(place) || !(is_bucket || stream.known) || !must_compare(*window[place].record, is_bucket))
      return settle(place, outcome);
    fallbacks.insert_or_assign(place, std::move(outcome));
    if (is_bucket) return look_up(place, get_message_subject(bucket_stream(options.to.bucket->name)));
    slots[place].stream = &stream;
    look_up(place, in_domain(get_message_subject(stream.address.name), stream.address.domain), answer.sequence);
  }
  void hear_error(std::size_t place, Step step, Link::Answer& answer) {
    const Slot& slot = slots[place];
    const auto doubt = upstream.doubt_error(answer.responder, *answer.outcome, slot.stream, slot.subject);
    const Outcome& error = doubt ? *doubt : *answer.outcome;
    const std::string& domain = slot.stream == nullptr ? options.to.domain : slot.stream->address.domain;
    if (step == first_put && options.to.bucket && says_taken(error)) {
      look_up(place, get_message_subject(bucket_stream(options.to.bucket->name)));
    } else if (!options.to.bucket && says_subject_full(error) && valid_api_name(answer.responder.name) &&
               (slot.stream != nullptr || !doubt)) {
      fallbacks.insert_or_assign(place, error);
      look_up(place, in_domain(get_message_subject(answer.responder.name), domain));
    } else if (doubt) {
      fallbacks.try_emplace(place, error);
    } else {
      take_sample(answer);
      settle(place, error);
    }
  }
  void look_up(std::size_t place, std::string subject, std::optional<std::uint64_t> sequence = {}) {
    if (looks.try_emplace(place, std::move(subject)).second) next.push_back({place, look, sequence});
  }
  // Whether the record's outcome is its fallback unless the stored message turns out to be this record.
  bool only_compares(std::size_t place) const {
    return !options.to.bucket || (fallbacks.contains(place) && is_accepted(fallbacks.at(place)));
  }
  void take_sample(const Link::Answer& answer) {
    if (std::exchange(sampled, true)) return;
    link.samples.emplace(answer.number, answer.responder);
    if (link.samples.size() > kMaxSamples) link.samples.erase(link.samples.begin());
  }
  void hear_content(std::size_t place, const ApiReply<StoredContent>& reply) {
    if (!looks.contains(place)) return;
    if (only_compares(place)) {
      const NatsCatalog::Stream* stream = options.to.bucket ? nullptr : slots[place].stream;
      if (is_accepted(fallbacks.at(place))) {
        const StreamSettings* settings = stream != nullptr && stream->known ? &stream->known->settings : nullptr;
        return settle(place, judge_duplicate(reply, window[place], settings, fallbacks.at(place)));
      }
      const auto* stored = std::get_if<StoredContent>(&reply);
      const bool same = stored != nullptr && is_same_message(*stored, window[place]);
      return settle(place, same ? harmless_duplicate() : fallbacks.at(place));
    }
    if (const auto* error = std::get_if<ApiError>(&reply)) {
      // Gone again meanwhile, or not to be read for now: the next try shows.
      if (error->is(ApiCode::no_message)) return settle(place, retry("key_taken"));
      return settle(place, with_detail(hold_lane("unknown_error"), "reading the key failed: " + error_name(*error)));
    }
    ExistingVerdict verdict =
        judge_existing(std::get<StoredContent>(reply), window[place], options.to.bucket->existing);
    if (verdict.outcome) return settle(place, *std::move(verdict.outcome));
    next.push_back({place, second_put, verdict.revision});
  }
  // A refusal names a subject, and no record.
  void hear_refusal(const std::string& subject) {
    for (const auto& [place, asked] : looks) {
      if (asked != subject) continue;
      settle(place, only_compares(place) ? fallbacks.at(place) : hold_target("look_not_permitted"));
    }
    for (std::size_t place = 0; place < window.size(); ++place) {
      if (slots[place].subject == subject) settle(place, hold_lane("not_permitted"));
    }
  }
};

// Sending may wait for a peer that does not read, and a request for one that does not respond.
class NatsTarget::Publishing {
 public:
  explicit Publishing(NatsTarget& target) : target_(target) { set(true); }
  ~Publishing() { set(false); }
  Publishing(const Publishing&) = delete;
  Publishing& operator=(const Publishing&) = delete;

 private:
  void set(bool publishing) {
    const std::lock_guard lock(target_.mutex_);
    target_.publishing_ = publishing;
  }
  NatsTarget& target_;
};

NatsTarget::NatsTarget(NatsTargetOptions options)
    : options_(std::move(options)), upstream_(std::make_unique<NatsUpstream>(options_, retention())) {}

NatsTarget::~NatsTarget() = default;

Result<void> NatsTarget::connect() {
  if (link_ && link_->connection->alive()) return {};
  const auto link = std::make_shared<Link>();
  std::stop_source stop;
  std::shared_ptr<Link> old;  // goes after the lock: closing takes its time
  {
    const std::lock_guard lock(mutex_);
    old = std::move(link_);
    stop_ = stop;
    if (interrupted_) stop.request_stop();
  }
  old.reset();
  NatsEvents events;
  events.lost = [at = link.get()] {
    const std::lock_guard lock(at->mutex);
    at->lost = true;
    at->changed.notify_all();
  };
  events.publish_refused = [at = link.get()](std::string subject) {
    at->api.refused(subject);
    const std::lock_guard lock(at->mutex);
    at->refused.push_back(std::move(subject));
    at->changed.notify_all();
  };
  NatsOptions nats = options_.nats;
  nats.url = urls_;
  nats.pings_time_out = false;
  nats.stall_limit = std::max(nats.stall_limit, kStallLimits * options_.progress_limit);
  auto connection = NatsConnection::connect(nats, std::move(events), stop.get_token(), &connect_slowdown_);
  if (!connection.ok()) return connection.error();
  link->connection = *std::move(connection);
  link->inbox = link->connection->new_inbox();
  HOLDFAST_TRY(link->connection->subscribe(link->inbox + ".*",
                                           [at = link.get()](const NatsMessage& message) { at->answered(message); }));
  link->looks = link->connection->new_inbox();
  HOLDFAST_TRY(link->connection->subscribe(link->looks + ".*",
                                           [at = link.get()](const NatsMessage& message) { at->looked(message); }));
  HOLDFAST_TRY(link->api.attach(*link->connection, [this, at = link.get()] {
    return options_.progress_limit + (at->round == nullptr ? Nanoseconds(0) : at->round->allowed_time());
  }));
  upstream_->connected(link->api);
  const std::lock_guard lock(mutex_);
  link_ = link;
  return {};
}

// The connection may be to a later URL, if the first is down. A further batch without a response then moves on again.
void NatsTarget::leave_server() {
  const std::size_t comma = urls_.find(',');
  if (comma == std::string::npos) return;
  urls_ = urls_.substr(comma + 1) + ',' + urls_.substr(0, comma);
  disconnect();
}

bool NatsTarget::take_interruption() {
  const std::lock_guard lock(mutex_);
  return std::exchange(interrupted_, false);
}

Result<void> NatsTarget::deliver(std::span<const Delivery> window, const Report& report) {
  if (window.empty()) return {};
  const auto connected = connect();
  const Publishing publishing(*this);
  const bool stopped = take_interruption();
  if (stopped || !connected.ok()) note_unsent(0, window.size());
  if (stopped) return interrupted();
  if (!connected.ok()) return connected.error();
  const std::shared_ptr<Link> link = link_;
  Round round(window, report, *link, *this);
  Result<void> result = upstream_->begin_batch(is_relayed_record(*window.front().record, spool_));
  if (result.ok()) result = drain(round);
  if (result.ok()) result = publish(round);
  if (result.ok()) result = collect(round);
  if (result.ok()) result = round.await_overlap();
  // Earlier records may have been confirmed while a publish was blocked.
  if (!result.ok() && !link->connection->alive()) (void)round.hear_arrived();
  for (std::size_t place = 0; !result.ok() && place < round.slots.size(); ++place) {
    if (!round.slots[place].reported && !round.slots[place].sent) note_unsent(place);
  }
  if (!result.ok() && take_interruption()) return interrupted();
  delivery_answered_ = delivery_answered_ || result.ok();
  if (round.any_answered) {
    urls_ = options_.nats.url;
  } else if (round.any_unanswered) {
    leave_server();
  }
  return result;
}

// What has not been yet. A publish blocks while the link is full, so the window grows between them.
Result<void> NatsTarget::publish(Round& round) {
  if (round.waiting.empty()) return {};
  round.max_payload = round.link.connection->max_payload();
  while (const auto next = round.waiting.pop()) {
    const std::size_t place = *next;
    auto wire = wire_for(round.window[place], options_.to, options_.site);
    if (wire && subject_fits_wire(wire->subject)) {
      HOLDFAST_TRY(put(round, place, *std::move(wire), false));
    } else {
      round.settle(place, rejected(Reason::unencodable));
    }
    const bool grows = round.is_time_to_grow();
    if (++round.published % kPublishesBetweenLooks == 0 || grows) HOLDFAST_TRY(drain(round));
    if (grows) round.ask_for_more();
  }
  round.moved_at = steady_clock::now();
  return {};
}

Result<void> NatsTarget::put(Round& round, std::size_t place, Wire wire, bool again) {
  const Delivery& delivery = round.window[place];
  const Bytes& payload = delivery.record->envelope.payload;
  auto route = upstream_->route(wire.subject, delivery.record->envelope.origin.stream);
  if (!route.ok()) return route.error();
  if (!route->expect_stream) wire.stream.clear();
  const HeaderBlock& headers = round.headers;
  wire_headers(delivery, options_.site, wire, round.headers);
  Round::Slot& slot = round.slots[place];
  slot = {false, wire.subject, stored_size(wire, headers, payload), route->stream, slot.sent, route->has_no_stream};

  auto refusal = refuse_unsent(wire, headers, payload, round.max_payload);
  if (!refusal) refusal = std::move(route->hold);
  if (!refusal && slot.bytes > kMaxStoredSize && (slot.stream == nullptr || !slot.stream->known->settings.in_memory))
    refusal = rejected(Reason::oversize, fmt::format("{} bytes exceed a JetStream file store's 32 MiB", slot.bytes));
  if (!refusal && slot.stream != nullptr) refusal = upstream_->catalog().check(*slot.stream, slot.subject, slot.bytes);
  if (refusal) {
    round.settle(place, *std::move(refusal));
    return {};
  }
  const auto step = again ? Round::second_put : Round::first_put;
  const fmt::format_int number(round.number(place, step));
  round.reply_to.assign(round.link.inbox).append(1, '.').append(number.data(), number.size());
  const auto sent = round.link.connection->publish_block(wire.subject, round.reply_to, headers, payload);
  if (sent.ok() || sent.error().kind != ErrorKind::invalid) {
    slot.sent = true;
    round.note_request(place, step);
    return sent;
  }
  round.settle(place, rejected(Reason::unencodable));
  return {};
}

// Sends the lookups and second publishes that responses have called for.
Result<void> NatsTarget::go_on(Round& round) {
  if (round.next.empty()) return {};
  for (const Round::Next& next : std::exchange(round.next, {})) {
    if (round.slots[next.place].reported) continue;
    auto wire = wire_for(round.window[next.place], options_.to, options_.site);
    CHECK(wire);
    if (next.step == Round::second_put) {
      if (next.revision) wire->expected_last = next.revision;
      HOLDFAST_TRY(put(round, next.place, *std::move(wire), true));
      continue;
    }
    const std::string reply_to = fmt::format("{}.{}", round.link.looks, round.number(next.place, Round::look));
    const std::string request =
        next.revision ? get_message_request(*next.revision) : last_message_request(wire->subject);
    HOLDFAST_TRY(round.link.connection->publish(round.looks.at(next.place), reply_to, {}, as_bytes(request)));
    round.note_request(next.place, Round::look);
  }
  return {};
}

// Takes what has been answered without waiting.
Result<void> NatsTarget::drain(Round& round) {
  HOLDFAST_TRY(round.hear_arrived());
  if (take_interruption()) return interrupted();
  return {};
}

Result<void> NatsTarget::collect(Round& round) {
  Link& link = round.link;
  round.moved_at = steady_clock::now();
  for (;;) {
    HOLDFAST_TRY(drain(round));
    HOLDFAST_TRY(go_on(round));
    round.give_up_overtaken();
    round.ask_for_more();
    HOLDFAST_TRY(publish(round));
    if (round.open == 0) return {};
    if (!round.next.empty()) continue;
    std::unique_lock lock(link.mutex);
    const auto news = [&] { return !link.answers.empty() || !link.refused.empty() || link.lost || link.woken; };
    link.changed.wait_for(lock, kLook, news);
    link.woken = false;
    const bool quiet = link.answers.empty() && link.refused.empty();
    const bool lost = link.lost || !link.connection->alive();
    lock.unlock();
    if (!quiet) continue;
    if (lost) return Error{ErrorKind::unavailable, "the connection was lost before all records were acknowledged"};
    round.look_at_bytes();
    if (round.is_stalled()) HOLDFAST_TRY(give_up(round));
  }
}

// Nothing seems to move. A ping queues behind the records, so its pong proves that the server has them all: those
// without a response are then held. If a response comes first, within the allowance, the link is only slow.
Result<void> NatsTarget::give_up(Round& round) {
  const Moment allowed_until = steady_clock::now() + round.allowed_time();
  const Moment answered_before = round.answered_at;
  const std::uint64_t last_before_ping = round.last_serial;
  Result<void> published;
  // New records do not wait for the pong. Returns false if that failed, or if it has handled responses.
  const auto keep_publishing = [&] {
    if (round.is_time_to_grow()) {
      round.ask_for_more();
      published = publish(round);
    }
    return published.ok() && round.answered_at == answered_before;
  };
  const auto responded = [&] {
    if (!keep_publishing()) return true;
    const std::lock_guard lock(round.link.mutex);
    return !round.link.answers.empty() && round.allowance() > 0;
  };
  const Moment sent = steady_clock::now();
  const Nanoseconds limit = std::min<Nanoseconds>(kProbeLimit, options_.progress_limit);
  const auto pong = round.link.connection->ping(limit + round.allowed_time(), responded);
  if (!pong.ok()) {
    if (round.allowance() == max_allowance_ && steady_clock::now() >= allowed_until) max_allowance_ *= 2;
    HOLDFAST_TRY(drain(round));
    return pong.error();
  }
  if (!*pong) return published;
  // A slow pong followed the last record closely, and can overtake its confirmation.
  const Moment until = steady_clock::now() + std::min<Nanoseconds>(limit, steady_clock::now() - sent);
  do {
    if (!keep_publishing()) return published;
    std::unique_lock lock(round.link.mutex);
    const auto news = [&] { return !round.link.answers.empty() || round.link.woken; };
    if (round.link.changed.wait_until(lock, std::min<Moment>(until, steady_clock::now() + kLook), news)) return {};
  } while (steady_clock::now() < until);
  HOLDFAST_TRY(drain(round));
  round.give_up_until(last_before_ping);
  return {};
}

Result<void> NatsTarget::probe() {
  const auto connected = connect();
  if (take_interruption()) return interrupted();
  if (!connected.ok()) return connected.error();
  return link_->connection->flush(kProbeLimit);
}

// A record may reach a stream that the API does not show, so the answers to records take precedence.
Result<void> NatsTarget::contact() {
  HOLDFAST_TRY(probe());
  if (delivery_answered_) return {};
  const Publishing publishing(*this);
  if (take_interruption()) return interrupted();
  const auto why = upstream_->why_no_stream();
  if (take_interruption()) return interrupted();
  if (!why.ok()) return why.error();
  if (why->empty()) return {};
  return coded_error(ErrorKind::unavailable, "no_stream", *why);
}

void NatsTarget::disconnect() {
  std::shared_ptr<Link> closed;  // destroyed after the lock is released
  const std::lock_guard lock(mutex_);
  closed = std::move(link_);
}

void NatsTarget::interrupt() {
  std::shared_ptr<Link> link;
  bool publishing = false;
  {
    const std::lock_guard lock(mutex_);
    interrupted_ = true;
    stop_.request_stop();
    link = link_;
    publishing = publishing_;
  }
  if (!link) return;
  if (publishing) link->connection->abort();  // it may wait for a peer that does not read
  link->wake();
}

}  // namespace holdfast
