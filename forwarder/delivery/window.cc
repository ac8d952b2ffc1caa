#include "forwarder/delivery/window.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "forwarder/code.h"
#include "forwarder/former_site.h"
#include "forwarder/uplink/target_link.h"

namespace holdfast {
namespace {

// Above every sequence there will ever be, and within what a database can hold.
constexpr Sequence kBeyondAll = Sequence{1} << 62;
// Records that one after another find out whether a target is back, before the first of them does again, in turns with
// others.
constexpr std::size_t kScouts = 8;
// What a flight may grow to, in records and in windows. Until it lands something is kept of each.
constexpr std::size_t kLongestFlight = 8192, kWindowsInFlight = 8;
constexpr Nanoseconds kGrowsFor = std::chrono::seconds(1);
constexpr Nanoseconds kLimitedGrowsFor = std::chrono::seconds(30);  // more; targets recheck retention between flights
// Codes for status, of what is no answer.
constexpr const char* kUnreported = "unreported";  // it said that all was well, and nothing of some records

// The fixed code for status: the target's, or ours where it gave none.
const char* code_of(const Outcome& outcome) {
  if (outcome.kind == OutcomeKind::rejected) return kRejectedUnproven;
  return outcome.state != nullptr && *outcome.state != '\0' ? outcome.state : "refused";
}

// The blank keeps the name apart from every subject. Empty if the record's site is not known.
std::string site_lane(const DueRecord& record) {
  std::string site = site_named_by_key(record.key);
  if (site.empty() && record.former_site != nullptr) site = *record.former_site;
  return site.empty() ? site : ' ' + site;
}

// The lane that the outcome is about.
std::string lane_name(const DueRecord& record, const Outcome& outcome) {
  std::string name = outcome.state == std::string_view(kSiteRefused) ? site_lane(record) : std::string();
  return name.empty() ? record.envelope.subject : name;
}

Answers hear(const std::vector<Flown>& flight) {
  Answers answers;
  for (const Flown& flown : flight) {
    answers.scouted |= flown.entry->refused;
    answers.unreported |= !flown.outcome;
    if (!flown.outcome) continue;
    const OutcomeKind kind = flown.outcome->kind;
    answers.accepted |= is_accepted(flown.outcome);
    answers.answered |= kind != OutcomeKind::hold_target;
    answers.lane_refused |= kind == OutcomeKind::hold_lane;
    if (kind != OutcomeKind::hold_target) continue;
    if (answers.hold == nullptr || flown.outcome->retry_after > answers.hold->retry_after)
      answers.hold = &*flown.outcome;
  }
  return answers;
}

}  // namespace

Window::Window(const WindowOptions& options, std::uint64_t seed)
    : options_(options), random_(seed), outside_(options.held), standing_(options.backoff) {
  CHECK(options.records > 0 && options.bytes > 0);
  deliveries_.reserve(std::max(options.records, std::min(options.records * kWindowsInFlight, kLongestFlight)));
}

Window::Room Window::room() const {
  if (entries_.size() >= options_.records || bytes_ >= options_.bytes) return {};
  // An unreachable target needs one record to try. More would only cost decryption and memory for the whole outage.
  if (standing_.kind() == StandingKind::cut_off && refused_ < kScouts && entries_.size() > refused_) return {};
  return {options_.records - entries_.size(), options_.bytes - bytes_};
}

Window::Place Window::place_of(Mark mark) const {
  return {options_.drain == Drain::priority ? mark.priority : Priority{0}, mark.sequence};
}

WindowRecord& Window::take_in(DueRecord record) {
  const Place place = place_of(record);
  bytes_ += record.bytes;
  const auto [entry, is_new] = entries_.try_emplace(place);
  CHECK(is_new);
  entry->second.record = std::move(record);
  return entry->second;
}

void Window::set_refused(WindowRecord& entry) {
  if (!std::exchange(entry.refused, true)) ++refused_;
}

void Window::forget(const WindowRecord& entry) {
  bytes_ -= entry.record.bytes;
  if (entry.refused) --refused_;
  entries_.erase(place_of(entry.record));
}

void Window::offer(DueRecord record) {
  if (entries_.contains(place_of(record)) || outside_.is_apart(record.sequence)) return;
  Lane* lane = outside_.lanes() > 0 ? outside_.find_lane(site_lane(record)) : nullptr;
  if (lane == nullptr) lane = outside_.find_lane(record.envelope.subject);
  if (lane != nullptr) return outside_.set_aside(*lane, record);
  take_in(std::move(record));
}

void Window::read_again(Sequence sequence) {
  const Sequence before = sequence == 0 ? 0 : sequence - 1;
  for (Sequence& after : cursor_.after) after = std::min(after, before);
}

void Window::defer(const std::function<bool(const WindowRecord&)>& must_wait, Nanoseconds now) {
  CHECK(flight_.empty());
  for (auto next = entries_.begin(); next != entries_.end();) {
    WindowRecord& entry = (next++)->second;
    if (!must_wait(entry)) continue;
    entry.wait.tried_at = now;
    // A lane that is probed with such a record would keep back its other records, which may be urgent.
    const bool probes = entry.probe;
    if (probes) release(entry.lane);
    if (probes || !entry.refused) forget(entry);
  }
}

DueCursor Window::urgent_cursor() const {
  DueCursor cursor = cursor_;
  cursor.generation = std::numeric_limits<std::uint64_t>::max();
  std::fill(cursor.after.begin() + kUrgentPriority + 1, cursor.after.end(), kBeyondAll);
  return cursor;
}

void Window::urgent_was_read(const DueCursor& cursor) {
  std::copy_n(cursor.after.begin(), kUrgentPriority + 1, cursor_.after.begin());
}

FreshShare::Unsent Window::count_unsent(const FreshShare& fresh) const {
  FreshShare::Unsent unsent;
  for_each_unsent([&](const WindowRecord& entry) {
    const bool is_fresh = fresh.is_fresh(entry.record.sequence);
    if (!entry.refused) ++(is_fresh ? unsent.fresh : unsent.old);
    if (is_fresh) unsent.fresh_bytes += entry.record.bytes;
    if (!is_fresh || entry.refused) return;
    unsent.first = std::min(unsent.first, entry.record.sequence);
    unsent.last = std::max(unsent.last, entry.record.sequence);
  });
  return unsent;
}

Window::Room Window::room_for_fresh(Sequence next, bool outage) {
  FreshShare& fresh = fresh_.value();
  outage = outage || standing_.kind() != StandingKind::good;
  const std::size_t most = std::max(options_.records / 2, 2 * FreshShare::kNewestKept), most_bytes = options_.bytes / 2;
  fresh.update(next, count_unsent(fresh), most_bytes, outage);
  // Records that have joined the backlog are read again when the main cursor reaches them.
  for (auto at = entries_.begin(); at != entries_.end();) {
    const WindowRecord& entry = (at++)->second;
    const DueRecord& record = entry.record;
    const bool ahead = record.sequence > cursor_.after.at(record.priority);
    if (ahead && !entry.flying && !entry.refused && !fresh.is_fresh(record.sequence)) forget(entry);
  }
  const FreshShare::Unsent unsent = count_unsent(fresh);
  if (outage || unsent.fresh >= most || unsent.fresh_bytes >= most_bytes ||
      entries_.size() >= options_.records + 2 * most)
    return {};
  return {most - unsent.fresh, most_bytes - unsent.fresh_bytes};
}

bool Window::is_retry_due(Nanoseconds now) const {
  if (standing_.kind() != StandingKind::good) return now >= standing_.wait().until;
  return std::ranges::any_of(entries_, [&](const auto& one) { return one.second.refused && may_try(one.second, now); });
}

std::vector<Sequence> Window::sequences() const {
  std::vector<Sequence> all = outside_.sequences();
  for (const auto& [place, entry] : entries_) all.push_back(place.sequence);
  std::ranges::sort(all);
  all.erase(std::unique(all.begin(), all.end()), all.end());
  return all;
}

void Window::remove(std::span<const Sequence> gone) {
  CHECK(flight_.empty());
  for (auto next = entries_.begin(); next != entries_.end();) {
    const WindowRecord& entry = (next++)->second;
    if (!std::ranges::binary_search(gone, entry.record.sequence)) continue;
    if (Lane* lane = entry.probe ? outside_.find_lane(entry.lane) : nullptr) lane->probe.reset();
    forget(entry);
  }
  for (const std::string& subject : outside_.remove(gone)) release(subject);
  // Only an accepted record ends a doubt, and there may never be another. A target that is cut off is still probed.
  if (refused_ + outside_.lanes() + outside_.apart() > 0 || standing_.kind() == StandingKind::cut_off) return;
  standing_.accepted();
  failed_flights_ = 0;
}

bool Window::may_recall() const {
  return entries_.size() <= options_.records && (bytes_ < options_.bytes || entries_.empty());
}

std::optional<Recall> Window::recall(Nanoseconds now) const {
  if (!may_recall()) return std::nullopt;
  if (standing_.kind() == StandingKind::good) return outside_.ripe(now, accepted_);
  if (now < standing_.wait().until) return std::nullopt;
  if (standing_.kind() == StandingKind::cut_off && entries_.size() > refused_) return std::nullopt;
  Nanoseconds tried_at{0};
  std::optional<Recall> outside = outside_.oldest(now, tried_at);
  const WindowRecord* inside = oldest_refused(now);
  return outside && inside != nullptr && inside->wait.tried_at <= tried_at ? std::nullopt : outside;
}

DueCursor Window::recall_cursor(const Recall& recall) const {
  DueCursor cursor;
  cursor.generation = std::numeric_limits<std::uint64_t>::max();  // nothing rewinds it
  const Sequence before = recall.mark.sequence == 0 ? 0 : recall.mark.sequence - 1;
  cursor.after.fill(options_.drain == Drain::priority ? kBeyondAll : before);
  cursor.after.at(recall.mark.priority) = before;
  return cursor;
}

void Window::recalled(const Recall& recall, std::optional<DueRecord> found) {
  const bool there = found && found->sequence == recall.mark.sequence;
  std::optional<Wait> wait = outside_.take_back(recall.mark.sequence);
  Lane* lane = recall.lane ? outside_.find_lane(*recall.lane) : nullptr;
  if (lane != nullptr && !there) return release(*recall.lane);
  if (lane != nullptr) wait = lane->wait;
  if (!there || !wait) return;
  const auto here = entries_.find(place_of(recall.mark));
  WindowRecord& entry = here != entries_.end() ? here->second : take_in(*std::move(found));
  entry.record.surely_unsent = false;
  entry.wait = *wait;
  entry.wait.until = Nanoseconds(0);
  set_refused(entry);
  if (lane == nullptr) return;
  entry.probe = true;
  entry.lane = recall.lane.value_or("");
  lane->probe = recall.mark;
  ++lane->probes;
}

bool Window::wants_probe(Nanoseconds now) const {
  return standing_.kind() == StandingKind::cut_off && now >= standing_.wait().until;
}

void Window::probed(const Result<void>& result, Nanoseconds now) {
  probe_passed_ = result.ok();
  if (probe_passed_) return;
  ++failed_flights_;
  standing_.cut_off(code_of(result.error()), random_(), std::nullopt, now);
}

// Its own time has come, or what it waited for has happened; what never failed has nothing to wait for.
bool Window::may_try(const WindowRecord& entry, Nanoseconds now) const {
  return !entry.refused || now >= entry.wait.next_try(accepted_);
}

const WindowRecord* Window::oldest_refused(Nanoseconds now) const {
  const WindowRecord* oldest = nullptr;
  for (const auto& [place, entry] : entries_) {
    if (!entry.refused || now < entry.wait.asked_until) continue;
    if (oldest == nullptr || entry.wait.tried_at < oldest->wait.tried_at) oldest = &entry;
  }
  return oldest;
}

// The first that was never refused. Where that has not helped, any of them, in turns with the one whose last try is the
// longest ago: what cuts the target off may be a whole kind of records, and others are behind it (I6).
const WindowRecord* Window::scout(Nanoseconds now) {
  const WindowRecord* refused = oldest_refused(now);
  const std::size_t fresh = entries_.size() - refused_;
  const bool helpless = refused_ >= kScouts;
  if (fresh == 0 || (helpless && refused != nullptr && flights_ % 2 == 0)) return refused;
  std::size_t before = helpless ? static_cast<std::size_t>(random_() % fresh) : 0;
  for (const auto& [place, entry] : entries_) {
    if (!entry.refused && before-- == 0) return &entry;
  }
  return refused;
}

Admission Window::try_board(WindowRecord& entry, const Admit& admit, bool scout) {
  const Admission admission = admit ? admit(entry.record, scout) : Admission::yes;
  if (admission == Admission::yes) board(entry);
  limited_ = admission == Admission::stop;
  return admission;
}

template <typename Goes>
void Window::board_all(const Admit& admit, std::size_t most, Goes goes) {
  std::vector<WindowRecord*> candidates;
  for (auto& [place, entry] : entries_) {
    if (entry.flying || !goes(entry)) continue;
    if (fresh_) {
      candidates.push_back(&entry);
    } else if (deliveries_.size() >= most || try_board(entry, admit, false) == Admission::stop) {
      return;
    }
  }
  if (fresh_) board_by_share(admit, most, candidates);
}

// Each kind keeps its order. With order = "priority", an urgent record goes first whatever its kind.
void Window::board_by_share(const Admit& admit, std::size_t most, std::span<WindowRecord* const> candidates) {
  FreshShare& share = fresh_.value();
  const auto next_of = [&](auto from, bool fresh) {
    return std::find_if(from, candidates.end(),
                        [&](const WindowRecord* entry) { return share.is_fresh(entry->record.sequence) == fresh; });
  };
  const auto end = candidates.end();
  auto old = next_of(candidates.begin(), false), fresh = next_of(candidates.begin(), true);
  while (deliveries_.size() < most && (old != end || fresh != end)) {
    const bool both = old != end && fresh != end;
    const DueRecord& first = (*std::min(old, fresh))->record;
    const bool by_order = !both || (options_.drain == Drain::priority && is_urgent(first) &&
                                    (*old)->record.priority != (*fresh)->record.priority);
    const bool is_fresh = by_order ? fresh < old : share.is_fresh_next();
    auto& chosen = is_fresh ? fresh : old;
    const Admission admission = try_board(**chosen, admit, false);
    if (admission == Admission::stop) return;
    if (admission == Admission::yes) share.sent(is_fresh, (*chosen)->record.bytes, !by_order);
    chosen = next_of(chosen + 1, is_fresh);
  }
}

std::span<const Delivery> Window::take(Nanoseconds now, const Admit& admit) {
  CHECK(flight_.empty());
  const StandingKind standing = standing_.kind();
  const WindowRecord* alone = nullptr;
  if (standing == StandingKind::doubted && now >= standing_.wait().until) alone = oldest_refused(now);
  if (standing == StandingKind::cut_off && probe_passed_) {
    alone = scout(now);
    if (alone == nullptr) standing_.answered();
  }
  probe_passed_ = false;
  limited_ = false;
  const bool scouts =
      alone != nullptr && try_board(entries_.at(place_of(alone->record)), admit, true) == Admission::yes;
  // The probe has passed, and other records may fit the budget where this one does not.
  if (alone != nullptr && !scouts) standing_.answered();
  board_all(admit, entries_.size(), [&](const WindowRecord& entry) {
    return standing == StandingKind::good ? may_try(entry, now) : standing == StandingKind::doubted && !entry.refused;
  });
  scouting_ = standing == StandingKind::cut_off && scouts;
  grows_until_ = standing == StandingKind::good ? now + kGrowsFor : Nanoseconds(0);
  if (!flight_.empty()) ++flights_;
  return deliveries_;
}

void Window::board(WindowRecord& entry) {
  entry.flying = true;
  flight_.push_back({&entry, std::nullopt, 0});
  deliveries_.push_back({&entry.record, wire_key(entry.record.key), entry.record.former_site});
}

// Not for ever, and not once something failed: other tries, lanes and the operator wait for the landing.
std::span<const Delivery> Window::grow(Nanoseconds now, const Admit& admit, bool may_last) {
  const std::size_t in_the_air = flight_.size() - landed_.size();
  if (grows_until_ == Nanoseconds(0) || landed_bytes_ >= options_.bytes || entries_.size() == in_the_air)
    return deliveries_;
  const bool lasts = may_last && limited_ && now < grows_until_ + kLimitedGrowsFor;
  if (now >= grows_until_ && !lasts) return deliveries_;
  // Within the capacity, the view stays where it is.
  board_all(admit, deliveries_.capacity(), [&](const WindowRecord& entry) { return may_try(entry, now); });
  return deliveries_;
}

Nanoseconds Window::next() const {
  if (standing_.kind() == StandingKind::cut_off) return standing_.wait().until;
  const bool doubted = standing_.kind() == StandingKind::doubted;
  Nanoseconds next = may_recall() ? outside_.next(accepted_, doubted) : Nanoseconds::max();
  for (const auto& [place, entry] : entries_) {
    if (!entry.refused) return Nanoseconds(0);
    next = std::min(next, doubted ? entry.wait.asked_until : entry.wait.next_try(accepted_));
  }
  if (next == Nanoseconds::max() || !doubted) return next;
  return std::max(next, standing_.wait().until);
}

void Window::kick() {
  for (auto& [place, entry] : entries_) entry.wait.until = entry.wait.asked_until = Nanoseconds(0);
  outside_.kick();
  standing_.kick();
}

void Window::end_backoff() {
  for (auto& [place, entry] : entries_) entry.wait.end_backoff();
  outside_.end_backoff();
  standing_.end_backoff();
}

void Window::set_backoff_cap(std::optional<Nanoseconds> cap) {
  backoff_.cap = cap.value_or(options_.backoff.cap);
  standing_.set_backoff(backoff_);
}

WindowStatus Window::status() const {
  WindowStatus status;
  status.standing = standing_.kind();
  status.failed_flights = failed_flights_;
  status.records = entries_.size();
  status.bytes = bytes_;
  status.refused = refused_;
  if (refused_ > 0) {  // seldom: there is a look for every lot that is settled
    for (const auto& [place, entry] : entries_) {
      if (!entry.refused) continue;
      status.code = entry.wait.code;
      if (!entry.probe && entry.wait.is_stuck()) ++status.stuck;
    }
  }
  status.lanes_held = outside_.lanes();
  status.lane_records = outside_.set_aside_records();
  status.apart = outside_.apart();
  status.stuck += outside_.stuck();
  if (status.lanes_held + status.apart > 0) status.code = outside_.code();
  if (status.standing != StandingKind::good) status.code = standing_.wait().code;
  status.fates = fates_;
  return status;
}

// --- Applying delivery outcomes

void Window::report(std::size_t place, Outcome outcome) {
  CHECK(place < flight_.size());
  Flown& flown = flight_[place];
  if (flown.outcome) return;
  flown.outcome = std::move(outcome);
  const bool accepted = is_accepted(flown.outcome);
  if (accepted) ++accepted_;
  if (!accepted) grows_until_ = Nanoseconds(0);
  flown.accepted = accepted_;
  flown.settled = accepted || is_final(flown);
  if (!flown.settled) return;
  settle(flown);
  make_room(*flown.entry);
}

// The target may still hold the view of its window, and lanes are named by the records.
void Window::make_room(WindowRecord& entry) {
  bytes_ -= entry.record.bytes;
  if (entry.refused) --refused_;
  landed_bytes_ += entry.record.bytes - std::min(entry.record.bytes, entry.record.envelope.payload.size());
  Bytes().swap(entry.record.envelope.payload);
  landed_.push_back(entries_.extract(place_of(entry.record)));
}

bool Window::is_final(const Flown& flown) const {
  return flown.outcome->kind == OutcomeKind::rejected && flown.entry->wait.proven(flown.accepted);
}

void Window::settle(const Flown& flown) {
  const DueRecord& record = flown.entry->record;
  const Outcome& outcome = *flown.outcome;
  Settlement settlement;
  settlement.sequence = record.sequence;
  if (outcome.kind == OutcomeKind::duplicate) {
    const bool unexpected = record.surely_unsent && !outcome.harmless;
    settlement.fate = unexpected ? Fate::duplicate_unexpected : Fate::duplicate;
    ++(unexpected ? fates_.duplicates_unexpected : fates_.duplicates);
  } else if (outcome.kind == OutcomeKind::rejected) {
    settlement.fate = Fate::rejected;
    settlement.reason = outcome.reason == Reason::none ? Reason::rejected : outcome.reason;
    settlement.words = outcome.words;
    ++fates_.rejected;
  } else {
    ++fates_.delivered;
    fates_.maybe_repeated += record.surely_unsent ? 0u : 1u;
  }
  settlements_.push_back(std::move(settlement));
}

void Window::land(const Result<void>& result, Nanoseconds now) {
  if (flight_.empty()) return;
  const Answers answers = hear(flight_);
  flight_accepted_ = answers.accepted;
  failed_flights_ = answers.accepted ? 0 : failed_flights_ + 1;
  if (answers.accepted) standing_.accepted();
  if (answers.answered) standing_.answered();
  if (answers.lane_refused || outside_.lanes() > 0) release_accepted();
  suspect_unheard(result, now);
  for (const Flown& flown : flight_) judge_record(flown, now);
  judge_target(result, answers, now);
  accepted_lanes_.clear();
  landed_.clear();
  landed_bytes_ = 0;
  flight_.clear();
  deliveries_.clear();
  make_way();
}

void Window::release_accepted() {
  for (const Flown& flown : flight_) {
    if (!is_accepted(flown.outcome)) continue;
    const std::string& subject = flown.entry->record.envelope.subject;
    accepted_lanes_.insert(subject);
    release(subject);
    release(site_lane(flown.entry->record));
  }
}

void Window::judge_record(const Flown& flown, Nanoseconds now) {
  WindowRecord& entry = *flown.entry;
  if (flown.settled) return;
  entry.flying = false;
  entry.record.surely_unsent = false;
  if (!flown.outcome) return;
  // It has got past the refusal that it was testing, and has met another.
  const bool about_record = flown.outcome->kind == OutcomeKind::retry || flown.outcome->kind == OutcomeKind::hold_lane;
  if (entry.probe && about_record && lane_name(entry.record, *flown.outcome) != entry.lane) release(entry.lane);
  switch (flown.outcome->kind) {
    case OutcomeKind::delivered:
    case OutcomeKind::duplicate:
    case OutcomeKind::hold_target:
      return;
    case OutcomeKind::retry:
      return refuse(entry, *flown.outcome, now);
    case OutcomeKind::hold_lane:
      return refuse_lane(entry, *flown.outcome, now);
    case OutcomeKind::rejected:
      return reject(entry, flown, now);
  }
}

// A suspect waits longer each time that a flight with it ends without a word of it, or with one of the target as a
// whole.
void Window::suspect_unheard(const Result<void>& result, Nanoseconds now) {
  const Outcome unheard = retry(result.ok() ? kUnreported : code_of(result.error()));
  for (const Flown& flown : flight_) {
    if (flown.settled) continue;
    WindowRecord& entry = *flown.entry;
    const bool heard = flown.outcome && flown.outcome->kind != OutcomeKind::hold_target;
    entry.suspect = !heard && (entry.suspect || scouting_);
    if (!entry.suspect) continue;
    charge(entry.wait, flown.outcome.value_or(unheard), now);
    set_refused(entry);
  }
}

void Window::judge_target(const Result<void>& result, const Answers& answers, Nanoseconds now) {
  const auto asked = answers.hold != nullptr ? answers.hold->retry_after : std::nullopt;
  if (!result.ok() || answers.unreported) {
    standing_.cut_off(result.ok() ? kUnreported : code_of(result.error()), random_(), asked, now);
  } else if (answers.hold != nullptr) {
    standing_.cut_off(code_of(*answers.hold), random_(), asked, now);
  } else if (!answers.accepted) {
    standing_.judge(answers.scouted, random_(), now);
  }
}

// In doubt a failure counts against the target: when it is back, what it failed with is not made to wait.
void Window::charge(Wait& wait, const Outcome& outcome, Nanoseconds now) {
  wait.code = code_of(outcome);
  wait.tried_at = now;
  wait.asked_until = now + asked_wait(options_.backoff, outcome.retry_after);
  if (standing_.kind() == StandingKind::doubted) return;
  wait.until = now + wait.backoff.next(backoff_, random_(), outcome.retry_after);
}

void Window::blame(const WindowRecord& entry, const Outcome& outcome) {
  if (flight_accepted_) return;
  const bool lane = outcome.kind == OutcomeKind::hold_lane;
  standing_.failed(entry.record.sequence, lane_name(entry.record, outcome), lane, code_of(outcome));
}

void Window::refuse(WindowRecord& entry, const Outcome& outcome, Nanoseconds now) {
  blame(entry, outcome);
  if (Lane* lane = outside_.find_lane(entry.record.envelope.subject)) {
    if (entry.probe) charge(lane->wait, outcome, now);
    return set_aside(*lane, entry);
  }
  charge(entry.wait, outcome, now);
  set_refused(entry);
}

// Where another of the lane was accepted in the same flight, the lane is well and the record has failed alone.
void Window::refuse_lane(WindowRecord& entry, const Outcome& outcome, Nanoseconds now) {
  const std::string name = lane_name(entry.record, outcome);
  Lane* lane = accepted_lanes_.contains(name) ? nullptr : outside_.hold_lane(name);
  if (lane == nullptr) return refuse(entry, outcome, now);
  blame(entry, outcome);
  const bool is_new = lane->failed_in == 0;
  if (lane->failed_in != flights_) charge(lane->wait, outcome, now);
  lane->failed_in = flights_;
  set_aside(*lane, entry);
  if (is_new) set_aside_others(*lane, name);
}

// The rest of its lane goes on: that the target refuses this record says that it would look at another.
void Window::reject(WindowRecord& entry, const Flown& flown, Nanoseconds now) {
  blame(entry, *flown.outcome);
  if (entry.probe) {
    release(entry.lane);
    entry.wait = {};
  }
  charge(entry.wait, *flown.outcome, now);
  if (!entry.wait.rejected_after) entry.wait.rejected_after = flown.accepted;
  set_refused(entry);
  if (outside_.set_apart(entry.record, entry.wait)) forget(entry);
}

void Window::set_aside(Lane& lane, WindowRecord& entry) {
  if (entry.probe) lane.probe.reset();
  outside_.set_aside(lane, entry.record);
  forget(entry);
}

// Those that fly have their own outcome, or none and go on as they are.
void Window::set_aside_others(Lane& lane, const std::string& name) {
  for (auto next = entries_.begin(); next != entries_.end();) {
    WindowRecord& entry = (next++)->second;
    if (entry.flying || entry.probe) continue;
    if (entry.record.envelope.subject == name || site_lane(entry.record) == name) set_aside(lane, entry);
  }
}

void Window::release(const std::string& subject) {
  const Lane* lane = outside_.find_lane(subject);
  if (lane == nullptr) return;
  if (lane->probe) {
    const auto probe = entries_.find(place_of(*lane->probe));
    if (probe != entries_.end()) probe->second.probe = false;
  }
  read_again(lane->first);
  outside_.release_lane(subject);
}

// What waits for another try may have half of the window, so that it never stops what has not been tried (I6). Those
// that wait longest leave.
void Window::make_way() {
  std::vector<const WindowRecord*> waiting;
  std::size_t bytes = 0;
  for (const auto& [place, entry] : entries_) {
    if (!entry.refused || entry.probe) continue;
    waiting.push_back(&entry);
    bytes += entry.record.bytes;
  }
  std::sort(waiting.begin(), waiting.end(),
            [](const WindowRecord* a, const WindowRecord* b) { return a->wait.end() < b->wait.end(); });
  while (waiting.size() > options_.records / 2 || bytes > options_.bytes / 2) {
    const WindowRecord& last = *waiting.back();
    if (!outside_.set_apart(last.record, last.wait)) return;
    bytes -= last.record.bytes;
    forget(last);
    waiting.pop_back();
  }
}

}  // namespace holdfast
