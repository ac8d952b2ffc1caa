#include "appliance/intake/intake.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "appliance/base/alert_texts.h"
#include "appliance/intake/public_identity.h"
#include "crypto/frame.h"
#include "spool/record/copy_key.h"
#include "spool/record/site_component.h"

namespace holdfast {
namespace {

// Beyond what a source waits for by itself: its own deadlines (connect, acknowledge) are some seconds.
constexpr Nanoseconds kSourceBound = std::chrono::minutes(1);
// Of messages that a full quarantine shuts out. With so many, or so much, in hand nothing more is pulled: a few never
// stand in the way of the others, and they take no more memory than a target's window and a batch.
constexpr std::size_t kMostShutOut = 256;
constexpr std::size_t kMostBytesShutOut = 16u << 20;
constexpr Nanoseconds kOfferAgain = std::chrono::seconds(1);  // for an operator to have made room
constexpr Nanoseconds kLoopAlertLasts = std::chrono::minutes(10);  // longer than a target waits between attempts
constexpr Nanoseconds kDeclinedAlertLasts = std::chrono::minutes(10);
constexpr std::size_t kLoopPasses = 8;  // more than any chain of appliances that share a site name

// The key that a message has though it is refused, as it would have travelled; empty: none. Of what cannot be read
// nothing is known that could name it.
std::string key_of_refused(const IntakeRules& rules, const Router& router, const Arrival& arrival) {
  if (arrival.refused == Reason::undecodable_headers) return "";
  const auto routed = router.route(arrival.envelope);
  const Routed* way = std::get_if<Routed>(&routed);
  const IdentityRule& rule = way != nullptr && way->identity != nullptr ? *way->identity : rules.identity;
  const auto identified = public_identity(rule, rules.site, arrival.envelope);
  const Identity* identity = std::get_if<Identity>(&identified);
  return identity == nullptr ? "" : wire_key(identity->key);
}

// It leaves the envelope as it was.
std::variant<Identity, Reason> identify_as(std::string source_id, const IdentityRule& rule, std::string_view site,
                                           Envelope& envelope) {
  if (source_id.empty()) return public_identity(rule, site, envelope);
  envelope.source.swap(source_id);
  auto identified = public_identity(rule, site, envelope);
  envelope.source.swap(source_id);
  return identified;
}

// The facts of a reading do not count against the limit, because a producer cannot know their size.
bool exceeds_record(const IntakeRules& rules, const std::string& key, const Envelope& envelope) {
  const std::size_t size = encoded_size(key, envelope);
  return size > kMaxFrameBody ||
         (size > rules.max_record_bytes && size - encoded_size(envelope.reading) > rules.max_record_bytes);
}

// The quarantine keeps a refused message in one frame. What is left of a larger one must never be delivered, so it gets
// the reason that cannot be requeued.
void cut_to_frame(Arrival& arrival, Envelope& envelope) {
  constexpr std::size_t kFrameReserve = 64u << 10, kKeptBytes = 1u << 20;
  if (encoded_size(arrival.identity.key, envelope) <= kMaxFrameBody - kFrameReserve) return;
  envelope.headers.push_back({"Holdfast-Original-Size", std::to_string(envelope.payload.size())});
  envelope.payload.resize(std::min(envelope.payload.size(), kKeptBytes));
  envelope.payload.shrink_to_fit();
  arrival.refused = Reason::bad_row;
}

// Of a message that was just pulled. The other strategies take the key from its content, which may repeat.
bool has_new_key(const Incoming& message, const Arrival& arrival) {
  if (arrival.identity.strategy != Strategy::request || arrival.refused != Reason::none) return false;
  return message.has_new_id || is_generated_key(arrival.identity.key);
}

// The hub keeps what the device refuses, so the caller stores no refused arrival (M7).
Arrival make_hub_arrival(const IntakeRules& rules, const Router& router, Envelope envelope, std::string key) {
  Arrival arrival;
  const auto routed = router.route(envelope);
  if (const Routed* way = std::get_if<Routed>(&routed)) {
    arrival.route = way->route;
    arrival.priority = way->priority;
    if (encoded_size(key, envelope) > rules.max_record_bytes) arrival.refused = Reason::too_large;
  } else {
    arrival.refused = std::get<Reason>(routed);
  }
  arrival.identity = {std::move(key), Strategy::message_id};
  arrival.envelope = std::move(envelope);
  return arrival;
}

}  // namespace

Arrival make_arrival(const IntakeRules& rules, const Router& router, Envelope envelope, Reason unreadable,
                     std::string routed_as) {
  if (!rules.source_name.empty()) envelope.source = rules.source_name;
  Arrival arrival;
  arrival.refused = unreadable;
  const IdentityRule* rule = &rules.identity;
  const bool has_other_subject = !routed_as.empty();
  if (has_other_subject) envelope.subject.swap(routed_as);
  const auto routed = router.route(envelope);
  if (has_other_subject) envelope.subject.swap(routed_as);
  if (const Routed* way = std::get_if<Routed>(&routed)) {
    arrival.route = way->route;
    arrival.priority = way->priority;
    if (way->identity != nullptr) rule = way->identity;
  } else if (arrival.refused == Reason::none) {
    arrival.refused = std::get<Reason>(routed);
  }
  if (arrival.refused == Reason::none) {
    auto identified = identify_as(rules.source_id, *rule, rules.site, envelope);
    if (Identity* identity = std::get_if<Identity>(&identified)) {
      arrival.identity = std::move(*identity);
    } else {
      arrival.refused = std::get<Reason>(identified);
    }
  }
  arrival.on_conflict = rules.on_conflict;
  arrival.on_duplicate = rules.on_duplicate;
  if (arrival.refused == Reason::none && exceeds_record(rules, arrival.identity.key, envelope))
    arrival.refused = Reason::too_large;
  if (arrival.refused != Reason::none) arrival.identity = {refused_key(rules.site, envelope), rule->strategy};
  if (arrival.refused != Reason::none) cut_to_frame(arrival, envelope);
  arrival.envelope = std::move(envelope);
  return arrival;
}

Arrival make_relayed_arrival(const IntakeRules& rules, const Router& router, Envelope envelope, std::string key,
                             Priority priority) {
  CHECK(envelope.provenance.has_value() && priority < kPriorities);
  Arrival arrival;
  const auto routed = router.route(envelope);
  if (const Routed* way = std::get_if<Routed>(&routed)) {
    arrival.route = way->route;
    const std::optional<CopyKey> copy = parse_copy_key(key);
    if (copy ? exceeds_record(rules, std::string(copy->key), envelope) : exceeds_record(rules, key, envelope))
      arrival.refused = Reason::too_large;
  } else {
    arrival.refused = std::get<Reason>(routed);
  }
  arrival.identity = {std::move(key), Strategy::message_id};
  if (arrival.refused != Reason::none) cut_to_frame(arrival, envelope);
  arrival.priority = priority;
  arrival.on_conflict = rules.on_conflict;
  arrival.envelope = std::move(envelope);
  return arrival;
}

Intake::Intake(Source& source, Spool& spool, const Router& router, DeadLetters& dead_letters, IntakeRules rules,
               Progress& progress)
    : source_(source), dead_letters_(dead_letters), progress_(progress) {
  gate_.open({&spool, &router, std::make_shared<const IntakeRules>(std::move(rules))});
}

Intake::Intake(Source& source, SpoolGate& gate, DeadLetters& dead_letters, Progress& progress)
    : source_(source), gate_(gate), dead_letters_(dead_letters), progress_(progress) {}

SpoolGate::Lease Intake::enter() {
  progress_.end();  // a reload has its own limit
  SpoolGate::Lease lease = gate_.enter();
  if (!lease) return lease;
  progress_.begin(kSyncBound);
  holds_spool_ = true;
  if (lease->rules != access_.rules) adopt(*lease);
  return lease;
}

void Intake::leave(SpoolGate::Lease& lease) {
  holds_spool_ = false;
  lease.reset();
}

// A batch that the previous spool did not accept is routed again.
void Intake::adopt(const SpoolGate::Access& access) {
  access_ = access;
  rules_ = *access.rules;
  for (std::size_t i = 0; i < arrivals_.size(); ++i) incoming_[i].envelope = std::move(arrivals_[i].envelope);
  arrivals_.clear();
  if (!incoming_.empty()) receive(std::exchange(incoming_, {}));
  const std::lock_guard lock(tallies_mutex_);
  loop_remedy_ = rules_.own_output == nullptr ? std::string_view() : rules_.own_output->remedy();
}

Result<IntakeRound> Intake::step(Nanoseconds now, Nanoseconds wait) {
  has_only_ignored_ = false;
  SpoolGate::Lease lease = enter();
  if (!lease) return IntakeRound::paused;
  const bool paused = spool().pressure().paused();
  leave(lease);
  progress_.begin(wait + kSourceBound);
  source_.pause(paused || held());
  if (paused) return IntakeRound::paused;
  Result<std::vector<Incoming>> pulled = std::vector<Incoming>();
  if (arrivals_.empty() && (shut_out_.empty() || now < offer_again_at_)) {
    if (held()) return IntakeRound::paused;
    pulled = source_.pull(rules_.batch, wait);
    if (!pulled) return IntakeRound::paused;
    if (pulled->empty()) return IntakeRound::idle;
  }
  lease = enter();
  if (!lease) {
    source_.decline(*pulled, "holdfast is stopping or reloading");
    return IntakeRound::paused;
  }
  auto round = store(std::move(*pulled), now, lease);
  leave(lease);
  return round;
}

// Without new messages, it tries the kept ones again.
Result<IntakeRound> Intake::store(std::vector<Incoming> pulled, Nanoseconds now, SpoolGate::Lease& lease) {
  if (!pulled.empty()) {
    receive(std::move(pulled));
    for (std::size_t i = 0; i < arrivals_.size(); ++i) arrivals_[i].is_new = has_new_key(incoming_[i], arrivals_[i]);
    HOLDFAST_TRY(skip_own_output(now));
  } else if (arrivals_.empty()) {
    receive(std::exchange(shut_out_, {}));
  }
  // Also of a batch that had no room before.
  HOLDFAST_TRY(publish_dead_letters());
  return arrivals_.empty() ? Result<IntakeRound>(IntakeRound::took) : commit(now, lease);
}

void Intake::receive(std::vector<Incoming> pulled) {
  incoming_ = std::move(pulled);
  arrivals_.reserve(incoming_.size());
  for (Incoming& one : incoming_) {
    const Router& router = *access_.router;
    Envelope& envelope = one.envelope;
    if (!envelope.provenance && !rules_.source_name.empty() && envelope.source != rules_.source_name)
      envelope.source = rules_.source_name;
    one.ignored = router.ignores(one.routed_as.empty() ? envelope.subject : one.routed_as, envelope);
    if (rules_.is_from_hub) {
      one.ignored = arrivals_.emplace_back(make_hub_arrival(rules_, router, std::move(envelope), one.key)).refused !=
                    Reason::none;
    } else if (one.ignored) {
      arrivals_.emplace_back().envelope = std::move(one.envelope);
    } else if (one.envelope.provenance) {
      arrivals_.push_back(make_relayed_arrival(rules_, router, std::move(one.envelope), one.key, one.priority));
      if (one.copy_route) arrivals_.back().route = *one.copy_route;
    } else {
      marker_.mark(rules_.readings, rules_.site, one, {&one + 1, std::to_address(incoming_.end())});
      arrivals_.push_back(make_arrival(rules_, router, std::move(one.envelope), one.unreadable, one.routed_as));
    }
    arrivals_.back().stamped_at = one.stamped_at;
  }
  count_hand();
  if (rules_.activity != nullptr) rules_.activity->note();
}

bool Intake::is_own_output(const Envelope& message, Nanoseconds now) {
  const OwnOutput& own = *rules_.own_output;
  const auto claim = own.claim(message);
  if (!claim) return false;
  if (claim->passes >= kLoopPasses) loop_alert_until_ = now + kLoopAlertLasts;
  if (!own.would_loop(*claim, message, *access_.router)) return false;
  if (own.remembers(*claim, message)) return true;
  // Published by an earlier run, or long ago: compare it with the original, if that was committed and is still stored.
  if (message.origin.stream.empty()) return false;
  if (claim->stream != message.origin.stream || claim->stream_sequence >= message.origin.sequence) return false;
  progress_.begin(kSyncBound);
  const auto committed = spool().last_committed(message.origin.stream, claim->stream_sequence);
  if (!committed || committed->empty() || committed->front().sequence != claim->stream_sequence) return false;
  const auto in_key = [&](const StreamPosition& one) { return claim->key.ends_with(std::to_string(one.timestamp_ns)); };
  if (claim->key.starts_with("seq:") && std::ranges::none_of(*committed, in_key)) return false;  // saves a request
  progress_.begin(kSourceBound);
  auto original = source_.stored(claim->stream_sequence);
  if (!original || original->subject != claim->subject || original->payload != message.payload) return false;
  if (std::ranges::count(*committed, original->origin.timestamp_ns, &StreamPosition::timestamp_ns) == 0) return false;
  const std::string key = make_arrival(rules_, *access_.router, *std::move(original), Reason::none).identity.key;
  const auto has_key_at = [&](const std::string& site) { return wire_key(key_with_site(key, site)) == claim->key; };
  return wire_key(key) == claim->key || std::ranges::any_of(spool().former_sites(), has_key_at);
}

Result<void> Intake::skip_own_output(Nanoseconds now) {
  if (rules_.own_output == nullptr) return {};
  std::vector<const Arrival*> own;
  for (const Arrival& arrival : arrivals_) {
    if (is_own_output(arrival.envelope, now)) own.push_back(&arrival);
  }
  if (own.empty()) return {};
  // Without their positions, the next bind would take them for messages that the consumer had missed.
  if (!own.front()->envelope.origin.stream.empty()) {
    progress_.begin(kSyncBound);
    if (auto remembered = spool().remember_places(own); !remembered && remembered.error().kind == ErrorKind::io)
      return remembered;
  }
  // A refusal would only hold up another site that has returned the message, and with it that site's own records.
  const bool are_from_other_sites = std::ranges::all_of(own, [this](const Arrival* one) {
    return rules_.own_output->claim(one->envelope).value_or(OwnOutput::Claim()).later_sites > 0;
  });
  std::vector<Incoming> skipped, incoming;
  std::vector<Arrival> arrivals;
  for (std::size_t i = 0; i < arrivals_.size(); ++i) {
    if (skipped.size() < own.size() && own[skipped.size()] == &arrivals_[i]) {
      skipped.push_back(std::move(incoming_[i]));
    } else {
      incoming.push_back(std::move(incoming_[i]));
      arrivals.push_back(std::move(arrivals_[i]));
    }
  }
  incoming_ = std::move(incoming);
  arrivals_ = std::move(arrivals);
  loop_alert_until_ = now + kLoopAlertLasts;
  own_output_ += skipped.size();
  progress_.begin(kSourceBound);
  // A producer that waits may be the target itself, which would delete the only copy after an acknowledgement. The
  // verdict tells the source that this refusal is final.
  for (Incoming& one : skipped) one.verdict.kind = VerdictKind::duplicate;
  if (are_from_other_sites || !source_.decline(skipped, "the message is holdfast's own output"))
    (void)source_.acknowledge(skipped);
  count_hand();
  return {};
}

void Intake::report_loop(SourceStatus& status, Nanoseconds now) const {
  status.own_output = own_output_;
  status.ignored = ignored_;
  const std::lock_guard lock(tallies_mutex_);
  if (now >= loop_alert_until_.load() || loop_remedy_.empty()) return;
  status.alerts.push_back(source_loop_alert(status.own_output, loop_remedy_));
}

// What is stored there is acknowledged at once, and has no part in the fate of its batch.
Result<void> Intake::publish_dead_letters() {
  std::vector<std::size_t> places;
  std::vector<DeadLetter> letters;
  for (std::size_t place = 0; place < arrivals_.size(); ++place) {
    if (!dead_letters_.takes(arrivals_[place])) continue;
    // One that was published before is for the spool to recognise: the server forgets its id in minutes.
    const auto known = spool().knows_place(arrivals_[place]);
    if (!known && known.error().kind == ErrorKind::io) return known.error();
    if (known && *known) continue;
    places.push_back(place);
    letters.push_back({&arrivals_[place], key_of_refused(rules_, *access_.router, arrivals_[place])});
  }
  if (places.empty()) return {};
  progress_.begin(kSourceBound);
  const std::vector<bool> stored = dead_letters_.publish(letters);
  std::vector<const Arrival*> gone;
  for (std::size_t i = 0; i < letters.size(); ++i) {
    if (stored[i]) gone.push_back(letters[i].refused);
  }
  if (gone.empty()) return {};
  // They answer for the stream, as everything that was taken. Without room they do not: no reason to keep them.
  progress_.begin(kSyncBound);
  if (auto remembered = spool().remember_places(gone); !remembered && remembered.error().kind == ErrorKind::io)
    return remembered;
  tally_published(gone);
  std::vector<Incoming> published;
  for (std::size_t i = 0; i < places.size(); ++i) {
    if (!stored[i]) continue;
    const auto place = static_cast<std::ptrdiff_t>(places[i] - published.size());
    published.push_back(std::move(*(incoming_.begin() + place)));
    incoming_.erase(incoming_.begin() + place);
    arrivals_.erase(arrivals_.begin() + place);
  }
  (void)source_.acknowledge(published);
  count_hand();
  return {};
}

Result<IntakeRound> Intake::commit(Nanoseconds now, SpoolGate::Lease& lease) {
  progress_.begin(kSyncBound);
  marker_.save_before_commit();
  const auto verdicts = put_unless_ignored();
  if (!verdicts) {
    if (verdicts.error().kind == ErrorKind::io) return verdicts.error();
    for (Arrival& arrival : arrivals_) arrival.is_new = false;  // a part of the batch may be stored (R236)
    if (source_.decline(incoming_, "the spool cannot accept messages now")) {
      incoming_.clear();
      arrivals_.clear();
      count_hand();
    }
    return IntakeRound::paused;
  }
  CHECK(verdicts->size() == arrivals_.size());
  has_only_ignored_ = std::ranges::all_of(incoming_, &Incoming::ignored);
  tally(*verdicts);
  find_fates(*verdicts);
  const std::size_t taken = acknowledge(*verdicts, now, lease);
  if (!shut_out_.empty() && now >= offer_again_at_) offer_again_at_ = now + kOfferAgain;
  return taken > 0 ? IntakeRound::took : IntakeRound::idle;
}

// A failure of the spool shows at its next use.
void Intake::find_fates(std::span<const Verdict> verdicts) {
  for (std::size_t place = 0; place < verdicts.size(); ++place) {
    if (!incoming_[place].wants_fate || verdicts[place].kind != VerdictKind::duplicate) continue;
    const auto fate = spool().fate(verdicts[place].id);
    incoming_[place].fate = fate ? fate->value_or(RecordFate::unknown) : RecordFate::unknown;
  }
}

// One verdict for each arrival. An ignored one gets the default, which lets it be acknowledged.
Result<std::vector<Verdict>> Intake::put_unless_ignored() {
  if (std::ranges::none_of(incoming_, &Incoming::ignored)) return spool().put_batch(arrivals_);
  std::vector<Arrival> wanted;
  std::vector<const Arrival*> ignored_in_stream;
  for (std::size_t i = 0; i < arrivals_.size(); ++i) {
    if (!incoming_[i].ignored) {
      wanted.push_back(std::move(arrivals_[i]));
    } else if (!local_origin(arrivals_[i].envelope).stream.empty()) {
      ignored_in_stream.push_back(&arrivals_[i]);
    }
  }
  Result<std::vector<Verdict>> stored = std::vector<Verdict>();
  if (!wanted.empty()) stored = spool().put_batch(wanted);
  std::vector<Verdict> verdicts(arrivals_.size());
  for (std::size_t i = 0, next = 0; i < arrivals_.size(); ++i) {
    if (incoming_[i].ignored) continue;
    if (stored) verdicts[i] = (*stored)[next];
    arrivals_[i] = std::move(wanted[next++]);
  }
  if (!stored) return stored;
  // As for own output. Only now, because a position after an unstored message would let a new consumer start beyond it.
  if (!ignored_in_stream.empty()) {
    progress_.begin(kSyncBound);
    const auto remembered = spool().remember_places(ignored_in_stream);
    if (!remembered && remembered.error().kind == ErrorKind::io) return remembered.error();
  }
  ignored_ += arrivals_.size() - wanted.size();
  return verdicts;
}

void Intake::tally(std::span<const Verdict> verdicts) {
  std::size_t not_published = 0;
  const std::lock_guard lock(tallies_mutex_);
  for (std::size_t place = 0; place < verdicts.size(); ++place) {
    if (incoming_[place].ignored) continue;
    const Verdict& verdict = verdicts[place];
    VerdictTally& tally = tallies_[static_cast<std::size_t>(arrivals_[place].identity.strategy)];
    count(verdict, tally.counts);
    if (verdict.kind == VerdictKind::duplicate) tally.last_duplicate = verdict.id;
    if (verdict.kind == VerdictKind::conflict) tally.last_conflict = verdict.id;
    if (verdict.kind != VerdictKind::refused) continue;
    tally.last_refused = verdict.id;
    tally.last_reason = verdict.reason;
    ++tally.refused_by_reason[verdict.reason];
    if (dead_letters_.takes(arrivals_[place])) ++not_published;
  }
  dead_letters_.note_quarantined(not_published);
}

void Intake::tally_published(std::span<const Arrival* const> published) {
  const std::lock_guard lock(tallies_mutex_);
  for (const Arrival* arrival : published) {
    VerdictTally& tally = tallies_[static_cast<std::size_t>(arrival->identity.strategy)];
    ++tally.counts.refused;
    tally.last_refused = {};
    tally.last_reason = arrival->refused;
    ++tally.refused_by_reason[arrival->refused];
  }
}

VerdictTallies Intake::tallies() const {
  const std::lock_guard lock(tallies_mutex_);
  return tallies_;
}

// What was taken; how many. A failure is none of ours: what was not acknowledged comes again and is recognised.
std::size_t Intake::acknowledge(std::span<const Verdict> verdicts, Nanoseconds now, SpoolGate::Lease& lease) {
  std::size_t taken = 0;
  for (std::size_t place = 0; place < incoming_.size(); ++place) {
    Incoming& one = incoming_[place];
    one.envelope = std::move(arrivals_[place].envelope);
    one.verdict = verdicts[place];
    one.key = std::move(arrivals_[place].identity.key);
    if (one.verdict.former_site != nullptr) one.key = key_with_site(one.key, *one.verdict.former_site);
    if (!verdicts[place].taken()) {
      if (source_.decline({&one, 1}, "the message is invalid and the quarantine is full")) {
        declined_alert_until_ = now + kDeclinedAlertLasts;
      } else {
        keep(std::move(one));
      }
    } else if (const std::size_t to = taken++; to != place) {
      incoming_[to] = std::move(one);
    }
  }
  incoming_.resize(taken);
  for (const auto& observer : rules_.observers) observer->observe(incoming_);
  leave(lease);
  progress_.begin(kSourceBound);
  if (taken > 0) (void)source_.acknowledge(incoming_);
  incoming_.clear();
  arrivals_.clear();
  count_hand();
  return taken;
}

// Once: a redelivery takes the place of the earlier delivery.
void Intake::keep(Incoming message) {
  const auto earlier = std::ranges::find_if(shut_out_, [&](const Incoming& one) {
    return one.envelope.origin == message.envelope.origin && one.envelope.provenance == message.envelope.provenance;
  });
  if (earlier == shut_out_.end()) {
    shut_out_.push_back(std::move(message));
  } else {
    *earlier = std::move(message);
  }
}

void Intake::count_hand() {
  in_hand_.store(arrivals_.size() + shut_out_.size(), std::memory_order_relaxed);
  if (!arrivals_.empty()) return;  // they may be those, offered again
  std::size_t bytes = 0;
  for (const Incoming& one : shut_out_) bytes += encoded_size("", one.envelope);
  shut_out_count_.store(shut_out_.size(), std::memory_order_relaxed);
  held_.store(shut_out_.size() >= kMostShutOut || bytes >= kMostBytesShutOut, std::memory_order_relaxed);
}

}  // namespace holdfast
