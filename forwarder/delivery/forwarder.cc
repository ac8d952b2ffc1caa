#include "forwarder/delivery/forwarder.h"

#include <algorithm>

#include "forwarder/certificate_fault.h"
#include "forwarder/code.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLongestSleep = std::chrono::minutes(1);
constexpr Nanoseconds kSpoolPause = std::chrono::seconds(1);  // the spool is out of descriptors or memory
// What one step reads at most, so that it ends in its time however much of it is set aside.
constexpr int kReadsPerStep = 16;
constexpr int kRecallsPerStep = 64;
// Settled, and replaced, while the flight goes on: what a crash in a long flight can cost in duplicates. On a slow link
// so many take an hour, so what comes after that time is settled at once.
constexpr std::size_t kSettleTogether = 128;
constexpr Nanoseconds kSettleWithin = std::chrono::seconds(2);
// A failed login costs a handshake on a metered link, and no record is waiting for it.
constexpr BackoffOptions kContactBackoff{.cap = std::chrono::minutes(15)};
constexpr BackoffOptions kMeteredContactBackoff{.first = std::chrono::minutes(15), .cap = std::chrono::hours(12)};
// After a start. The time of the last contact is not stored, so a whole interval would let each restart extend the
// silence on a metered uplink, where there is no contact at startup.
constexpr Nanoseconds kFirstHeartbeat = std::chrono::minutes(30);

Nanoseconds silence_before_start(const ForwarderOptions& options) {
  return std::max(options.heartbeat.value_or(kFirstHeartbeat) - kFirstHeartbeat, Nanoseconds(0));
}

}  // namespace

const char* forwarder_state_text(ForwarderState state) {
  switch (state) {
    case ForwarderState::idle:
      return "idle";
    case ForwarderState::flowing:
      return "flowing";
    case ForwarderState::retrying:
      return "retrying";
    case ForwarderState::holding:
      return "holding";
    case ForwarderState::held_by_operator:
      return "held_by_operator";
    case ForwarderState::waiting:
      return "waiting";
  }
  return "unknown";
}

Forwarder::Forwarder(Spool& spool, Target& target, const Clock& clock, ForwarderOptions options, std::uint64_t seed)
    : spool_(spool),
      target_(target),
      clock_(clock),
      options_(std::move(options)),
      window_(options_.window, seed),
      reached_(!options_.contact_at_start || options_.by_stick_only),
      heard_at_(clock.monotonic() - silence_before_start(options_)),
      random_(seed) {
  target_.let_grow([this] {
    admitting_at_ = clock_.monotonic();
    return note_sent(window_.grow(admitting_at_, admit_, flight_may_last()));
  });
  if (options_.sent) target_.on_unsent([this](std::size_t place) { options_.sent->withdraw(window_.mark_at(place)); });
  if (options_.fresh_share > 0) window_.share_with_fresh(options_.fresh_share, spool_.next_sequence());
  if (options_.by_stick_only) {
    status_.link.wait = LinkWait::stick;
  } else if (options_.link) {
    status_.link = gate_.emplace(options_.link, target_, window_, clock_, options_.carried).status();
  }
  status_.target = options_.name;
  status_.reached = reached_;
  status_.since = clock_.monotonic();
}

Forwarder::~Forwarder() {
  if (options_.sent) options_.sent->close();
}

// Reads no record. It polls, because neither a receipt nor a new record needs to wake it.
Result<Nanoseconds> Forwarder::wait_for_stick() {
  window_full_ = true;
  removals_seen_ = spool_.removals();
  obey();
  const auto oldest = spool_.oldest_due(options_.number);
  if (!oldest.ok() && oldest.error().kind == ErrorKind::io) return oldest.error();
  if (oldest.ok()) waits_for_stick_ = oldest->has_value();
  publish();
  const std::lock_guard lock(mutex_);
  status_.step_entered.reset();
  return LinkGate::kPollEvery;
}

Result<Nanoseconds> Forwarder::step() {
  if (options_.sent) HOLDFAST_TRY(options_.sent->open());
  if (options_.by_stick_only) return wait_for_stick();
  const ConnectScope scope(options_.link);
  window_full_ = false;
  obey();
  settled_ = sent_ = false;
  rate_wait_.reset();
  if (gate_ && (gate_->choose_uplink() || !gate_->is_open())) contact_ = {};
  Nanoseconds sleep = kLongestSleep;
  if (const Result<void> checked = forget_removed(); !checked.ok()) {
    if (checked.error().kind == ErrorKind::io) return checked.error();
    sleep = pause(checked.error());
  } else if (!held_ && until_contact() == Nanoseconds(0)) {
    // A step of its own: an interrupt that ends the contact must not be followed by a delivery.
    contact();
    sleep = Nanoseconds(0);
  } else if (!held_) {
    const Result<Nanoseconds> rest = read_and_deliver();
    if (!rest.ok()) return rest.error();
    sleep = *rest;
  }
  if (options_.fresh_share > 0 && held_) (void)window_.room_for_fresh(spool_.next_sequence(), true);
  if (gate_) {
    gate_->end_step(sent_ || rate_wait_);
    sleep = std::min(sleep, LinkGate::kPollEvery);
  }
  HOLDFAST_TRY(note_stall());
  publish();
  window_full_ = window_.room().records == 0;
  const std::lock_guard lock(mutex_);
  status_.step_entered.reset();
  return std::min(sleep, kLongestSleep);
}

// Returns how long to sleep.
Result<Nanoseconds> Forwarder::read_and_deliver() {
  const Nanoseconds now = clock_.monotonic();
  if (gate_) gate_->defer_records(removals_seen_);
  const Result<void> recalled = recall(now);
  const Result<bool> more = recalled.ok() ? read(kReadsPerStep) : Result<bool>(recalled.error());
  if (!more.ok() && more.error().kind == ErrorKind::io) return more.error();
  const auto read_up_to = window_.cursor().after;
  Result<void> delivered;
  if (gate_) gate_->defer_records(removals_seen_);
  if (!gate_ || gate_->should_send(!more.ok() || *more)) {
    probe(now);
    delivered = deliver();
  }
  if (!delivered.ok() && delivered.error().kind == ErrorKind::io) return delivered.error();
  // On, while a long flight made room; or back, to the first record of a lane that is well again.
  const bool moved = window_.cursor().after != read_up_to;
  const bool read_on = more.ok() && (*more || moved) && window_.room().records > 0;
  Nanoseconds sleep = window_.next() - std::min(clock_.monotonic(), window_.next());
  if (gate_ && sleep == Nanoseconds(0) && !sent_) sleep = rate_wait_.value_or(LinkGate::kPollEvery);
  if (gate_ && sent_) sleep = Nanoseconds(0);  // the gate must see that nothing is left
  sleep = read_on ? Nanoseconds(0) : std::min(sleep, until_contact());
  if (!more.ok()) sleep = std::max(sleep, pause(more.error()));
  if (!delivered.ok()) sleep = std::max(sleep, pause(delivered.error()));
  return sleep;
}

void Forwarder::obey() {
  bool kick = false;
  {
    const std::lock_guard lock(mutex_);
    status_.step_entered = clock_.monotonic();
    held_ = hold_ordered_;
    kick = std::exchange(kick_ordered_, false);
  }
  if (!kick) return;
  window_.kick();
  if (gate_) gate_->flush();
  contact_.until = Nanoseconds(0);
}

// Records that expired, or were evicted, discarded or retargeted, after they were read must not be sent (R116).
// Nor need those that a stick's receipt has settled.
Result<void> Forwarder::forget_removed() {
  const std::uint64_t removals = spool_.removals();
  const std::uint64_t receipts = options_.carried ? options_.carried->receipts() : 0;
  if (removals == removals_seen_ && receipts == receipts_seen_) return {};
  const auto gone = spool_.no_longer_due(options_.number, window_.sequences());
  if (!gone.ok()) return gone.error();
  window_.remove(*gone);
  removals_seen_ = removals;
  receipts_seen_ = receipts;
  return {};
}

// True: there may be more than there was room or time for.
Result<bool> Forwarder::read(int turns) {
  Result<bool> more = true;
  for (int turn = 0; turn < turns && more.ok() && *more; ++turn) {
    const Window::Room room = window_.room();
    if (room.records == 0) break;
    if (gate_ && gate_->reads_only_urgent()) {
      DueCursor urgent = window_.urgent_cursor();
      more = read_with(urgent, room);
      window_.urgent_was_read(urgent);
    } else {
      more = read_with(window_.cursor(), room);
    }
  }
  if (more.ok() && options_.fresh_share > 0) HOLDFAST_TRY(read_fresh());
  return more;
}

Result<bool> Forwarder::read_with(DueCursor& cursor, Window::Room room) {
  if (room.records == 0) return true;
  const auto before = cursor.after;
  auto due = spool_.due(options_.number, options_.window.drain, cursor, room.records, room.bytes);
  if (!due.ok()) return due.error();
  if (options_.on_read) std::ranges::for_each(*due, options_.on_read);
  for (DueRecord& record : *due) {
    if (gate_) gate_->note_read(record);
    window_.offer(std::move(record));
  }
  // Records that cannot be opened are passed over: only a cursor that stands still says that there is nothing.
  return !due->empty() || cursor.after != before;
}

Result<void> Forwarder::read_fresh() {
  const bool outage = gate_ && (!gate_->is_open() || gate_->reads_only_urgent());
  const Window::Room room = window_.room_for_fresh(spool_.next_sequence(), outage);
  HOLDFAST_TRY(read_with(window_.fresh_cursor(), room));
  return {};
}

Result<void> Forwarder::recall(Nanoseconds now) {
  for (int turn = 0; turn < kRecallsPerStep; ++turn) {
    const std::optional<Recall> recall = window_.recall(now);
    if (!recall) return {};
    DueCursor cursor = window_.recall_cursor(*recall);
    auto due = spool_.due(options_.number, options_.window.drain, cursor, 1, options_.window.bytes);
    if (!due.ok()) return due.error();
    if (options_.on_read) std::ranges::for_each(*due, options_.on_read);
    window_.recalled(*recall, due->empty() ? std::nullopt : std::optional(std::move(due->front())));
  }
  return {};
}

// While records are pending, their delivery attempts take the place of further contacts.
Nanoseconds Forwarder::until_contact() const {
  const bool first = !reached_ && (!gate_ || gate_->allows_contact()) && window_.next() == Nanoseconds::max();
  // A metered uplink probes a target only for a record.
  const bool probed = window_.is_cut_off() && (!gate_ || !gate_->is_metered() || window_.status().records > 0);
  const bool beats = options_.heartbeat && (!gate_ || gate_->is_open()) && !probed;
  if (!first && !beats) return Nanoseconds::max();
  const Nanoseconds due = first ? contact_.until : std::max(contact_.until, heard_at_ + *options_.heartbeat);
  return std::max(due - clock_.monotonic(), Nanoseconds(0));
}

void Forwarder::contact() {
  const Result<void> result = target_.contact();
  if (result.ok()) {
    reached_ = true;
    heard_at_ = clock_.monotonic();
    contact_.backoff.reset();
    return;
  }
  note_target_error(result.error());
  contact_.code = code_of(result.error());
  const BackoffOptions& backoff = gate_ && gate_->is_metered() ? kMeteredContactBackoff : kContactBackoff;
  contact_.until = clock_.monotonic() + backoff.first + contact_.backoff.next(backoff, random_());
}

void Forwarder::probe(Nanoseconds now) {
  if (!window_.wants_probe(now)) return;
  publish();
  sent_ = true;
  const Result<void> result = target_.probe();
  if (!result.ok()) note_target_error(result.error());
  window_.probed(result, clock_.monotonic());
}

Admission Forwarder::admit(const DueRecord& record, bool scout) {
  if (options_.adapt_to_link && !flight_limit_.has_room(is_urgent(record), admitting_at_)) return Admission::stop;
  if (gate_ && gate_->leaves_to_stick(record)) return Admission::skip;
  if (options_.link) {
    const std::optional<Nanoseconds> wait = options_.link->admit(record, scout);
    if (!wait) return Admission::skip;
    if (*wait > Nanoseconds(0)) {
      rate_wait_ = *wait;
      return Admission::stop;
    }
  }
  flight_limit_.sent(record.bytes, is_urgent(record));
  in_flight_.push_back({record.bytes, admitting_at_});
  return Admission::yes;
}

void Forwarder::note_report(std::size_t place, bool accepted, Nanoseconds now) {
  const std::size_t bytes = std::exchange(in_flight_.at(place).bytes, 0);
  if (bytes == 0) return;
  if (accepted) heard_at_ = now;
  if (accepted) none_accepted_ = stalled_ = false;
  flight_limit_.reported(bytes, accepted, now - in_flight_[place].at, now);
  if (options_.link) options_.link->reported(bytes, accepted);
}

// Before the target sees the records that have joined the flight.
std::span<const Delivery> Forwarder::note_sent(std::span<const Delivery> flight) {
  if (!options_.sent || noted_ == flight.size()) return flight;
  std::vector<Mark> records;
  records.reserve(flight.size() - noted_);
  for (std::size_t place = noted_; place < flight.size(); ++place) records.push_back(window_.mark_at(place));
  options_.sent->add(records, stalled_ ? SentRecords::Reserve::retries : SentRecords::Reserve::ahead);
  for (const Mark& record : records) {
    if (options_.sent->is_first(record)) window_.expect_new(noted_);
    ++noted_;
  }
  return flight;
}

// The records that now pile up should be known to be unsent after a power cut.
Result<void> Forwarder::note_stall() {
  if (!options_.sent) return {};
  const ForwarderState state = state_of(window_.status());
  stalled_ = none_accepted_ && state == ForwarderState::holding;
  const bool pauses = state == ForwarderState::waiting || state == ForwarderState::held_by_operator;
  if (stalled_ || pauses) options_.sent->narrow();
  return options_.sent->open();
}

// Commands and removed records take effect only between flights.
bool Forwarder::flight_may_last() const {
  const std::lock_guard lock(mutex_);
  return !finishing_ && !hold_ordered_ && !kick_ordered_ && spool_.removals() == removals_seen_;
}

Result<void> Forwarder::deliver() {
  HOLDFAST_TRY(forget_removed());  // again, because a probe can take long
  admitting_at_ = clock_.monotonic();
  const std::span<const Delivery> flight = window_.take(admitting_at_, admit_);
  if (flight.empty()) return {};
  sent_ = none_accepted_ = true;
  publish();
  noted_ = 0;
  note_sent(flight);
  Result<void> spool_goes_on;
  Nanoseconds went_on = clock_.monotonic();
  const Report report = [&](std::size_t place, Outcome outcome) {
    const Nanoseconds now = clock_.monotonic();
    note_outcome(outcome);
    note_report(place, is_accepted(outcome), now);
    if (options_.carried && options_.carried->may_have_loaded(window_.sequence_at(place)))
      window_.expect_duplicate(place);
    window_.report(place, std::move(outcome));
    if (window_.unsettled() == 0 || !spool_goes_on.ok()) return;
    if (window_.unsettled() < kSettleTogether && now - went_on < kSettleWithin) return;
    went_on = now;
    spool_goes_on = go_on();
  };
  const Result<void> result = target_.deliver(flight, report);
  if (!result.ok()) note_target_error(result.error());
  window_.land(result, clock_.monotonic());
  in_flight_.clear();
  flight_limit_.landed();
  if (options_.link) options_.link->landed();
  const Result<void> rest = settle();
  return spool_goes_on.ok() ? rest : spool_goes_on;
}

// In the middle of a flight. What was reported is settled before anything is read, or it would be read again.
Result<void> Forwarder::go_on() {
  HOLDFAST_TRY(settle());
  const Result<bool> more = read(1);
  if (!more.ok() && more.error().kind == ErrorKind::io) return more.error();
  return {};
}

// A spool that had no room to write it down has it in memory; should it not, the records are read, and delivered,
// again: after a pause.
Result<void> Forwarder::settle() {
  const std::vector<Settlement> settlements = window_.settlements();
  if (settlements.empty()) return {};
  const Result<void> settled = spool_.settle(options_.number, settlements);
  if (!settled.ok()) {
    for (const Settlement& settlement : settlements) window_.read_again(settlement.sequence);
    return settled;
  }
  settled_ = true;
  publish();
  return {};
}

Nanoseconds Forwarder::pause(const Error& error) {
  note_error(error);
  return kSpoolPause;
}

void Forwarder::note_error(const Error& error) {
  const std::lock_guard lock(mutex_);
  status_.last_error = error.text;
  status_.last_error_at = clock_.monotonic();
}

void Forwarder::note_target_error(const Error& error) {
  const std::string_view code = code_of(error);
  // The link's status explains a connection that holdfast itself refused or ended. The error would blame the target.
  if (code == "unreachable" && options_.link && options_.link->denied_connection()) return;
  // Only the error knows whether the certificate failed on its dates.
  if (code == kCertificateRefused) details_[kCertificateRefused] = detail_of(error);
  note_error(error);
}

void Forwarder::note_outcome(const Outcome& outcome) {
  // These outcomes can arise without any response.
  const bool local = outcome.kind == OutcomeKind::hold_target || outcome.kind == OutcomeKind::rejected ||
                     outcome.state == std::string_view("no_answer");
  if (!local) reached_ = true;
  if (*outcome.state == '\0') return;
  details_[outcome.state] = outcome.detail;
  if (outcome.state == std::string_view("no_answer") && options_.link && options_.link->denied_connection()) return;
  // A held lane is news even without a detail: the last error must not remain an earlier connection failure.
  const bool by_code = outcome.detail.empty() && outcome.kind == OutcomeKind::hold_lane;
  const std::string text = by_code ? std::string(code_text(outcome.state)) : outcome.detail;
  if (!text.empty()) note_error({ErrorKind::unavailable, outcome.state + (": " + text)});
}

ForwarderState Forwarder::state_of(const WindowStatus& window) const {
  if (held_) return ForwarderState::held_by_operator;
  if (waits_for_stick_) return ForwarderState::waiting;
  const bool pending = window.records + window.lanes_held + window.apart > 0 || (gate_ && gate_->has_deferred());
  const LinkWait wait = gate_ ? gate_->status().wait : LinkWait::none;
  // A failure from before the uplink closed says nothing about the target now.
  if (wait != LinkWait::none && (wait != LinkWait::gathering || window.standing == StandingKind::good))
    return pending ? ForwarderState::waiting : ForwarderState::idle;
  // Nor does one whose records have gone by stick or expired: a metered uplink makes no attempt without a record.
  if (!pending && !settled_ && gate_ && gate_->is_metered()) return ForwarderState::idle;
  if (window.standing == StandingKind::cut_off) return ForwarderState::holding;
  const bool in_doubt = window.standing == StandingKind::doubted;
  if (!in_doubt && (settled_ || window.records > window.refused)) return ForwarderState::flowing;
  if (window.refused > 0) return ForwarderState::retrying;
  return in_doubt || window.lanes_held + window.apart > 0 ? ForwarderState::holding : ForwarderState::idle;
}

void Forwarder::publish() {
  const WindowStatus window = window_.status();
  const ForwarderState state = state_of(window);
  const Nanoseconds now = clock_.monotonic();
  const Nanoseconds next = window_.next();
  const std::lock_guard lock(mutex_);
  // A trouble lasts through the tries in it, until something is settled.
  const bool troubled = state == ForwarderState::retrying || state == ForwarderState::holding;
  if (settled_ || state == ForwarderState::idle || state == ForwarderState::waiting) trouble_began_.reset();
  if (troubled && !trouble_began_) trouble_began_ = now;
  if (state != status_.state) status_.since = troubled ? *trouble_began_ : now;
  status_.state = state;
  status_.window = window;
  const auto detail = details_.find(*window.code != '\0' || reached_ ? window.code : contact_.code);
  status_.detail = detail == details_.end() ? "" : detail->second;
  status_.reached = reached_;
  status_.contact_code = contact_.code;
  const bool no_attempt =
      held_ || state == ForwarderState::waiting || state == ForwarderState::idle || next == Nanoseconds::max();
  status_.next_attempt = no_attempt ? std::nullopt : std::optional(std::max(next, now));
  if (gate_) status_.link = gate_->status();
  if (settled_) status_.last_settled = now;
  if (window.fates.delivered + window.fates.duplicates > 0) status_.last_delivered = heard_at_;
}

ForwarderStatus Forwarder::status() const {
  const std::lock_guard lock(mutex_);
  ForwarderStatus status = status_;
  status.retention = target_.retention().findings();
  return status;
}

void Forwarder::hold() {
  {
    const std::lock_guard lock(mutex_);
    hold_ordered_ = true;
  }
  if (wake_) wake_();
}

void Forwarder::resume() {
  {
    const std::lock_guard lock(mutex_);
    hold_ordered_ = false;
    kick_ordered_ = true;
  }
  if (wake_) wake_();
}

void Forwarder::kick() {
  {
    const std::lock_guard lock(mutex_);
    kick_ordered_ = true;
  }
  if (wake_) wake_();
}

}  // namespace holdfast
