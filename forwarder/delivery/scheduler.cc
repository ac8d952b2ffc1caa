#include "forwarder/delivery/scheduler.h"

#include <algorithm>
#include <bit>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "forwarder/code.h"
#include "forwarder/delivery/state/internal_error.h"

namespace holdfast {
namespace {

constexpr std::size_t kGatherBytes = std::size_t{32} << 10;        // then a connection's 5 KB are a small part
constexpr Nanoseconds kSendBeforeClose = std::chrono::minutes(2);  // enough for kGatherBytes on the slowest link
constexpr std::uint64_t kRoundsPerAttempt = 4;                     // so long a wait makes up for one failed attempt
constexpr std::uint64_t kTurnsOfALargeTest = 16;                   // that it lets pass on a budget
constexpr Nanoseconds kTimeToReadNextTest = std::chrono::milliseconds(100);

// Whether a retry of a run's oldest record would delay its successor beyond the bounds of D2 or D3.
bool delays_too_long(const TrackedRecord& oldest, const TrackedRecord& successor, Drain drain, bool is_metered) {
  if (drain == Drain::priority && is_urgent(successor.record) && !is_urgent(oldest.record)) return true;
  return oldest.is_large() && wait_for_waste(oldest.failures.wasted, is_metered) > std::chrono::minutes(1);
}

// A closing piece that waits for its data pieces takes no part in gathering (D11).
bool has_ready_to_gather(Backlog& backlog) {
  return std::ranges::any_of(backlog.ready(),
                             [&](const auto& entry) { return !backlog.waits_for_pieces(entry.second.record); });
}

// Their alarms may be what fails, so the untried records of other subjects get every other test (D14).
std::set<SubjectKey> subjects_of_failing_alarms(Backlog& backlog, std::uint64_t accepted) {
  std::set<SubjectKey> subjects;
  for (const auto& [place, pending] : backlog.parked()) {
    if (pending.is_state && is_urgent(pending.record) && has_internal_error(pending.failures, accepted))
      subjects.insert(subject_key(pending.record));
  }
  return subjects;
}

// A retry would end the search for a good record (D14), whose next test may still be unread. `failed` may be null.
bool gives_way_to_search(const TrackedRecord& pending, const TrackedRecord* failed, std::uint64_t accepted) {
  return failed != nullptr && share_last_state(pending, *failed) && has_internal_error(failed->failures, accepted) &&
         has_had_internal_error(pending.failures);
}

bool is_first_test(const TrackedRecord& pending, bool urgent_first, const std::set<SubjectKey>& failing) {
  if (!is_urgent(pending.record)) return !failing.empty() && pending.is_untried() && !pending.is_large();
  return urgent_first || (pending.failures.attempts < kQuickAttempts && !failing.contains(subject_key(pending.record)));
}

}  // namespace

// The ready records that may go next: with keep_order, the first of each subject (D5).
template <typename Visit>
void Scheduler::for_each_head(Visit visit) {
  std::set<SubjectKey> seen;
  for (auto& [place, pending] : backlog_.ready()) {
    if (!backlog_.keeps_order(pending.record) || seen.insert(subject_key(pending.record)).second) visit(pending);
  }
}

Plan Scheduler::plan(Nanoseconds now) {
  if (!link_.is_open()) return {.reason = link_.status().wait};
  if (link_.is_metered()) {
    std::vector<TrackedRecord*> heads;
    for_each_head([&](TrackedRecord& pending) { heads.push_back(&pending); });
    planned_at_ = now;
    for (TrackedRecord* pending : heads) {
      if (!park_if_rejected_before(*pending)) backlog_.skip_if_over_budget(*pending);
    }
  }
  reconsider();
  make_lanes_dormant(now);
  const Nanoseconds for_target = gathered_for_target_at(now);
  is_gathering_ = for_target > now;
  if (is_gathering_) backlog_.take_urgent_news();  // no urgent record is ready
  ready_at_ = kNever;
  const Choice choice = choose(now);
  if (!has_ready_to_gather(backlog_) && !backlog_.has_unread()) is_draining_ = false;
  if (choice.pending == nullptr) {
    // A budget is not spent on a target that has nothing to receive.
    if (blame_.is_down() && backlog_.is_empty() && !link_.is_metered()) {
      const Nanoseconds due = blame_.pause().end(Urgency::ordinary);
      return {.probes = now >= due, .until = due};
    }
    const Nanoseconds until = std::min({choice.until, ready_at_, backlog_.next_fetch()});
    if (is_gathering_) {
      const Nanoseconds gathered = std::max(for_target, gathered_for_link_at(now));
      return {.until = std::min(until, for_target), .reason = LinkWait::gathering, .gathered_at = gathered};
    }
    if (backlog_.waits_for_hub_clock())
      return {.until = std::min(until, now + ClockGate::kPollEvery), .reason = LinkWait::hub_clock};
    if (backlog_.waits_for_time())
      return {.until = std::min(until, now + ClockGate::kPollEvery), .reason = LinkWait::clock};
    return {.until = until, .reason = until == kNever ? reason_for_silence() : LinkWait::none};
  }
  if (const Nanoseconds gathered = gathered_for_link_at(now); gathered > now && !choice.has_retry)
    return {.until = gathered, .reason = LinkWait::gathering, .gathered_at = gathered};
  is_draining_ = true;
  return {.first = choice.pending, .probes = blame_.is_down()};
}

// Lanes that cannot be tested now make way for others. While the target fails, they are needed to test it.
void Scheduler::make_lanes_dormant(Nanoseconds now) {
  if (!backlog_.has_many_lanes() || blame_.holds_new_records()) return;
  const std::optional<RetryShare> share = link_.retry_share();
  for (auto next = backlog_.lanes().begin(); next != backlog_.lanes().end();) {
    const auto held = next++;
    const Lane& lane = held->second;
    if (!lane.oldest()) continue;
    Nanoseconds at = backlog_.needs_newest(lane) ? lane.test_at() : kNever;
    for (const TrackedRecord* test : {backlog_.find_parked(lane.oldest()), backlog_.find_parked(lane.newest())}) {
      if (test != nullptr) at = std::min(at, allowed_at(*test, &lane, share));
    }
    if (at > now) backlog_.make_dormant(held, std::min(at, now + blame_.backoff().cap));
  }
}

LinkWait Scheduler::reason_for_silence() {
  const bool is_over_budget = backlog_.over_budget(false).largest + backlog_.over_budget(true).largest > 0;
  if (link_.is_metered() && (is_over_budget || !backlog_.parked().empty())) return LinkWait::budget;
  return backlog_.waits_for_stick() ? LinkWait::stick : LinkWait::none;
}

// When the oldest ready record has this age, or they can wait no longer (D6).
Nanoseconds Scheduler::gather_until(Nanoseconds age, Nanoseconds now) {
  const UplinkAccess& access = link_.access();
  if (backlog_.is_full()) return now;
  // A new record shows whether a failed one is at fault, or the target.
  const auto needs_evidence = [&](const auto& entry) {
    if (entry.second.is_untried() || blame_.accepted() != entry.second.failures.accepted_at_first) return false;
    const Lane* lane = backlog_.lane_of(entry.second.record);
    return lane == nullptr || !(lane->partial() || lane->refuses_subject());
  };
  if (std::ranges::any_of(backlog_.parked(), needs_evidence)) return now;
  Nanoseconds at = access.changes_in ? now + *access.changes_in - kSendBeforeClose : kNever;
  for (const auto& [place, pending] : backlog_.ready()) {
    if (backlog_.waits_for_pieces(pending.record)) continue;
    if (is_urgent(pending.record)) return now;
    at = std::min({at, pending.accepted_at + age, pending.send_by});
  }
  return at;
}

// Records that arrive while the gathered ones are sent begin a new wait.
Nanoseconds Scheduler::gathered_for_target_at(Nanoseconds now) {
  const WindowOptions& window = backlog_.window();
  const Backlog::Records& ready = backlog_.ready();
  if (window.gather == Nanoseconds(0) || !has_ready_to_gather(backlog_) || blame_.holds_new_records()) return now;
  if (backlog_.sends_objects() && ready.size() >= window.object_records) {
    const auto last = std::next(ready.begin(), static_cast<std::ptrdiff_t>(window.object_records) - 1);
    gathered_before_ = std::max(gathered_before_, last->first.second + 1);
    return now;
  }
  Sequence last = 0;
  for (auto first = ready.begin(); first != ready.end();) {  // of each priority
    if (backlog_.waits_for_pieces(first->second.record)) {
      ++first;
      continue;
    }
    if (first->first.second < gathered_before_) return now;
    first = ready.upper_bound({first->first.first, ~Sequence{0}});
    last = std::max(last, std::prev(first)->first.second);
  }
  const Nanoseconds at = gather_until(window.gather, now);
  if (at <= now) gathered_before_ = last + 1;
  return at;
}

// On a budget: when the ready records are worth a connection.
Nanoseconds Scheduler::gathered_for_link_at(Nanoseconds now) {
  if (!link_.is_metered() || is_draining_) return now;
  const Nanoseconds at = gather_until(link_.access().gather, now);
  // With compression, it takes more records to be worth a connection.
  const std::size_t bytes = backlog_.window_bytes();
  const std::int64_t on_link = link_.uplinks()->estimate(bytes, backlog_.ready().size());
  return bytes >= kGatherBytes && std::cmp_greater_equal(on_link, kGatherBytes) ? now : at;
}

// The target is tested with a whole object, because single records would each become one.
Scheduler::Choice Scheduler::choose_for_failed_object(Nanoseconds now) {
  TrackedRecord* first = first_ready(now);
  if (!backlog_.in_flight().empty()) return {first};
  if (first == nullptr) return choose_waiting(now);
  Nanoseconds at = std::max(blame_.pause().end(Urgency::ordinary), blame_.objects().paid_at());
  if (is_urgent(first->record))
    at = blame_.pause().end(backlog_.has_urgent_news() ? Urgency::new_urgent : Urgency::urgent);
  return at > now ? Choice{.until = at} : Choice{first, blame_.objects().has_failed()};
}

Scheduler::Choice Scheduler::choose(Nanoseconds now) {
  if (backlog_.sends_objects() && (blame_.holds_new_records() || now < blame_.objects().paid_at()))
    return choose_for_failed_object(now);
  if (blame_.holds_new_records()) return choose_waiting(now);
  if (backlog_.is_rewound()) return {.until = now};
  TrackedRecord* ready = is_gathering_ && !backlog_.has_urgent_news() ? nullptr : first_ready(now);
  if (ready != nullptr && blame_.blames_one_site() && !is_urgent(ready->record) &&
      blame_.sites().turn_of(ready->record) == 0) {
    // One record of another site is enough to find out (D3).
    const auto is_of_its_site = [&](const auto& entry) {
      return relayed_site(entry.second.record) == relayed_site(ready->record);
    };
    if (std::ranges::any_of(backlog_.in_flight(), is_of_its_site)) ready = nullptr;
  }
  Choice choice = now >= retry_at_ ? choose_waiting(now) : Choice{.until = retry_at_};
  if (choice.pending == nullptr) retry_at_ = choice.until;
  if (choice.pending == nullptr || ready == nullptr) {
    retry_credit_ = 0;
    return choice.pending == nullptr ? Choice{ready, false, choice.until} : choice;
  }
  // A large retry waits until as many bytes of first attempts have gone.
  const auto price = static_cast<std::int64_t>(choice.pending->is_large() ? choice.pending->record.bytes : 0);
  const auto rank = [&](const TrackedRecord* pending) { return backlog_.place_of(pending->mark()).first; };
  if (rank(choice.pending) != rank(ready) ? rank(choice.pending) > rank(ready) : retry_credit_ < price)
    choice.pending = ready;
  return choice;
}

void Scheduler::note_sent(const TrackedRecord& pending) {
  const auto bytes = static_cast<std::int64_t>(pending.record.bytes);
  retry_credit_ += pending.parked ? -bytes : bytes;
  FreshShare* fresh = backlog_.fresh();
  if (fresh != nullptr && !pending.parked)
    fresh->sent(fresh->is_fresh(pending.record.sequence), pending.record.bytes, competes_);
}

// Spool order within a priority (D5). With fresh_share, old and fresh records each keep theirs.
TrackedRecord* Scheduler::first_ready(Nanoseconds now) {
  const FreshShare* share = backlog_.fresh();
  if (share == nullptr) {
    TrackedRecord* first = first_ready_where(now, std::nullopt);
    if (first == nullptr || !backlog_.yields(first->record)) return first;
    TrackedRecord* later = first_ready_where(now, std::nullopt, /*passes_pieces=*/true);
    const auto rank = [&](const TrackedRecord* one) { return backlog_.place_of(one->mark()).first; };
    return later != nullptr && rank(later) == rank(first) ? later : first;
  }
  TrackedRecord *old = first_ready_where(now, false), *fresh = first_ready_where(now, true);
  competes_ = false;
  if (old == nullptr || fresh == nullptr) return old != nullptr ? old : fresh;
  TrackedRecord* first = backlog_.place_of(old->mark()) < backlog_.place_of(fresh->mark()) ? old : fresh;
  const bool by_priority = backlog_.window().drain == Drain::priority && old->record.priority != fresh->record.priority;
  if (by_priority && is_urgent(first->record)) return first;
  competes_ = true;
  return share->is_fresh_next() ? fresh : old;
}

TrackedRecord* Scheduler::first_ready_where(Nanoseconds now, std::optional<bool> fresh, bool passes_pieces) {
  Backlog::Records& ready = backlog_.ready();
  std::set<SubjectKey> waiting;  // subjects
  for (auto at = ready.begin(); at != ready.end();) {
    const Backlog::Place place = at->first;
    TrackedRecord& pending = (at++)->second;
    if (fresh && backlog_.fresh()->is_fresh(place.second) != *fresh) {
      at = ready.lower_bound({place.first, *fresh ? backlog_.fresh()->boundary() : ~Sequence{0}});
      continue;
    }
    const SubjectKey subject = subject_key(pending.record);
    if (waiting.contains(subject) || (backlog_.is_in_flight(subject) && !backlog_.may_join(pending)) ||
        backlog_.waits_for_transfers(pending.record) || backlog_.waits_for_pieces(pending.record) ||
        backlog_.times().holds(pending) || (passes_pieces && backlog_.yields(pending.record))) {
      if (backlog_.keeps_order(pending.record)) waiting.insert(subject);
      continue;
    }
    if (!park_if_rejected_before(pending) && !backlog_.skip_if_over_budget(pending)) {
      const Choice choice = in_place_of(pending, now);
      if (choice.pending != nullptr) return choice.pending;
      ready_at_ = std::min(ready_at_, choice.until);
    }
    at = ready.upper_bound(place);
  }
  return nullptr;
}

// Among the parked records, and the ready ones too while only tests may go.
Scheduler::Choice Scheduler::choose_waiting(Nanoseconds now) {
  std::set<Sequence> left_out;
  Choice fallback;
  for (;;) {
    Choice best = best_waiting(now, left_out);
    fallback.until = std::min(fallback.until, best.until);
    if (best.pending == nullptr) return fallback;
    const Choice instead = in_place_of(*best.pending, now);
    // The next test uses another record than the last, if there is one (D3).
    const bool repeats_test = instead.has_retry && blame_.pause().is_active() && !is_urgent(best.pending->record) &&
                              instead.pending->round == backlog_.round();
    if (instead.pending != nullptr && !repeats_test)
      return {instead.pending, best.has_retry || instead.has_retry, best.until};
    if (repeats_test) fallback = {instead.pending, true, fallback.until};
    fallback.until = std::min(fallback.until, instead.until);
    left_out.insert(best.pending->record.sequence);
  }
}

Scheduler::Choice Scheduler::best_waiting(Nanoseconds now, const std::set<Sequence>& left_out) {
  const TrackedRecord* follower = follower_of_failure();
  const TrackedRecord* failed = backlog_.find_parked(blame_.just_failed());
  const std::optional<RetryShare> share = link_.retry_share();
  // Urgent records take turns with the others, in case they are what fails.
  const bool varies = blame_.suspects_records() && blame_.pause().is_active();
  const bool urgent_first = backlog_.has_urgent_news() || backlog_.round() % 2 == 0;
  const std::set<SubjectKey> failing =
      varies && !urgent_first ? subjects_of_failing_alarms(backlog_, blame_.accepted()) : std::set<SubjectKey>();
  Choice choice;
  std::tuple<std::uint64_t, Priority, std::int64_t, Backlog::Place> best;
  const auto consider = [&](TrackedRecord& pending) {
    if (left_out.contains(pending.record.sequence)) return;
    const Lane* lane = backlog_.lane_of(pending.record);
    // A late message is chosen only to be dropped, so that it does not block its subject (M4).
    Nanoseconds at = std::min(allowed_at(pending, lane, share), backlog_.times().late_at(pending));
    const bool tests_lane = lane != nullptr && lane->pause().is_active();
    if ((varies || tests_lane) && gives_way_to_search(pending, failed, blame_.accepted()))
      at = std::max(at, failed->failures.last_at + kTimeToReadNextTest);
    if (&pending == follower && allowed_after_failure_at(pending, lane, share) <= now) at = now;
    if (at > now) {
      choice.until = std::min(choice.until, at);
      return;
    }
    const Backlog::Place place = backlog_.place_of(pending.mark());
    const bool goes_first = is_first_test(pending, urgent_first, failing);
    const Priority tier = varies ? static_cast<Priority>(goes_first ? 0 : 1) : place.first;
    const std::int64_t cost = varies || tests_lane ? test_cost(pending, tests_lane ? lane : nullptr) : 0;
    choice.has_retry = choice.has_retry || pending.parked;
    const std::uint64_t turn = turn_of(pending, lane);
    if (choice.pending != nullptr && std::tuple(turn, tier, cost, place) >= best) return;
    choice.pending = &pending;
    best = {turn, tier, cost, place};
  };
  for (auto& [place, pending] : backlog_.parked()) consider(pending);
  if (blame_.holds_new_records()) for_each_head(consider);
  return choice;
}

// Tests take turns among sites, and among the subjects of partly delivered records (D3). The lowest goes first.
std::uint64_t Scheduler::turn_of(const TrackedRecord& pending, const Lane* lane) const {
  const bool is_costly = link_.is_metered() && pending.is_large();
  if (lane != nullptr && lane->partial())
    return lane->partial()->turn_of(pending.record.envelope.subject) + (is_costly ? kTurnsOfALargeTest : 0);
  if (relayed_site(pending.record).empty() || !blame_.pause().is_active()) return 0;
  if (is_urgent(pending.record) && pending.failures.attempts < kQuickAttempts &&
      (lane == nullptr || !lane->is_proven()))
    return 0;
  return 1 + blame_.sites().turn_of(pending.record) + (is_costly ? kTurnsOfALargeTest : 0);
}

// A held subject keeps its order (D5). The newest record passes only by its priority, or if the budget has nothing
// left for the oldest, which would otherwise block the subject until the next period.
bool Scheduler::waits_for_oldest(const TrackedRecord& pending, const Lane& lane,
                                 const std::optional<RetryShare>& share) const {
  if (!lane.refuses_subject() || lane.oldest() == pending.mark()) return false;
  const TrackedRecord* oldest = backlog_.find_parked(lane.oldest());
  if (oldest == nullptr || lane.newest() != pending.mark()) return true;
  if (is_urgent(pending.record) && !is_urgent(oldest->record)) return false;
  return can_afford(*oldest, share);
}

bool Scheduler::can_afford(const TrackedRecord& pending, const std::optional<RetryShare>& share) const {
  return link_.fit(pending.record.bytes, is_urgent(pending.record)) == BudgetFit::fits &&
         fits_retry_share(pending, share);
}

// The lowest goes first: a small record that has failed least and has waited longest (D3).
std::int64_t Scheduler::test_cost(const TrackedRecord& pending, const Lane* lane) const {
  constexpr std::int64_t kAlways = std::int64_t{1} << 32;
  const auto doublings = static_cast<std::int64_t>(std::bit_width(pending.record.bytes / kLargeRecordBytes));
  // A lane's tests advance through its untried records instead.
  const auto age = lane ? 0 : static_cast<std::int64_t>((backlog_.round() - pending.round) / kRoundsPerAttempt);
  if (lane != nullptr && lane->run() && lane->run()->lets_pass(pending)) return -3 * kAlways;
  if (!pending.is_untried() && pending.round == backlog_.round()) return kAlways + doublings;  // the last test
  if (lane != nullptr && lane->refuses_subject() && lane->rank() == 0 && !blame_.pause().is_active()) return doublings;
  const bool is_affordable = !link_.is_metered() || !pending.is_large();
  const bool goes_ahead = !blame_.is_down() && prefers_newest(lane ? lane->pause() : blame_.pause());
  if (pending.is_newest && is_affordable && goes_ahead) return -2 * kAlways;
  const bool is_cheap_news =
      link_.is_metered() && is_affordable && pending.is_untried() && !(lane && lane->is_proven());
  if (is_cheap_news) return -kAlways + (pending.is_newest ? 1 : 0);
  return (link_.is_metered() ? 2 : 1) * doublings + pending.failures.attempts + (pending.is_newest ? 2 : -age);
}

bool Scheduler::wants_newest(Nanoseconds now) const {
  const Pause& pause = blame_.pause();
  return blame_.holds_new_records() && blame_.suspects_records() && !blame_.is_down() &&
         !backlog_.window().keep_order && prefers_newest(pause) && now >= pause.end(Urgency::ordinary);
}

// Whether it waits for nothing but the time.
bool Scheduler::is_free_to_go(const TrackedRecord& pending, const Lane* lane,
                              const std::optional<RetryShare>& share) const {
  const DueRecord& record = pending.record;
  const bool urgent = is_urgent(record), has_run = lane != nullptr && lane->run();
  if ((has_run && lane->run()->waits_for_oldest(pending)) || !can_afford(pending, share)) return false;
  if (backlog_.is_in_flight(subject_key(record)) || (lane != nullptr && lane->in_test())) return false;
  if (lane != nullptr && waits_for_oldest(pending, *lane, share)) return false;
  if (backlog_.waits_for_transfers(record) || backlog_.times().holds(pending)) return false;
  if (backlog_.waits_for_pieces(record)) return false;
  if (pending.failures.awaits_cost && pending.failures.attempts >= kQuickAttempts && !urgent) return false;
  // A smaller test may be about to be read.
  return !link_.is_metered() || !pending.is_large() || urgent || !backlog_.seeks_small();
}

// kNever if it waits for something other than the time.
Nanoseconds Scheduler::allowed_at(const TrackedRecord& pending, const Lane* lane,
                                  const std::optional<RetryShare>& share) const {
  if (!is_free_to_go(pending, lane, share)) return kNever;
  return lane != nullptr && lane->run() ? allowed_in_run_at(pending, *lane, share) : end_of_waits(pending, lane);
}

// D14. Without the backoffs of the lane and the target.
Nanoseconds Scheduler::allowed_after_failure_at(const TrackedRecord& pending, const Lane* lane,
                                                const std::optional<RetryShare>& share) const {
  if (!is_free_to_go(pending, lane, share) || blame_.is_in_test()) return kNever;
  const Nanoseconds asked = lane != nullptr ? lane->pause().asked_until() : Nanoseconds(0);
  return std::max({own_wait(pending), asked, blame_.pause().asked_until()});
}

// D5. When a successor is due, the oldest record goes in its place, and the successor directly after its rejection.
// As in a held subject, the oldest is left out if the budget has nothing left for it.
Nanoseconds Scheduler::allowed_in_run_at(const TrackedRecord& pending, const Lane& lane,
                                         const std::optional<RetryShare>& share) const {
  const RejectedRun& run = *lane.run();
  const Nanoseconds paid = pending.failures.kicked ? Nanoseconds(0) : pending.failures.paid_at(link_.is_metered());
  if (run.lets_pass(pending)) return paid;
  const Nanoseconds own = end_of_waits(pending, &lane);
  if (pending.blocks) {
    const TrackedRecord* oldest = backlog_.find_parked(run.oldest);
    if (oldest == nullptr || !can_afford(*oldest, share)) return own;
    return delays_too_long(*oldest, pending, backlog_.window().drain, link_.is_metered()) ? own : kNever;
  }
  const bool was_rejected = pending.failures.rejection || pending.failures.code == std::string_view(kRejectedUnproven);
  if (pending.mark() != run.oldest || !was_rejected) return own;
  const TrackedRecord* successor = backlog_.find_parked(run.successor);
  if (successor == nullptr || !successor->blocks || !can_afford(*successor, share) ||
      backlog_.times().holds(*successor) || backlog_.waits_for_transfers(successor->record))
    return own;
  if (!blame_.passes_rejected() && !is_urgent(successor->record)) return own;
  return std::min(own, std::max({paid, run.resumes_at(), end_of_waits(*successor, &lane)}));
}

// Of the record, its lane and the target. kNever while it waits for another test.
Nanoseconds Scheduler::end_of_waits(const TrackedRecord& pending, const Lane* lane) const {
  const DueRecord& record = pending.record;
  const bool urgent = is_urgent(record), is_new_urgent = urgent && pending.is_untried();
  const Urgency urgency = urgent ? Urgency::urgent : Urgency::ordinary;
  Nanoseconds at = std::max(own_wait(pending), urgent ? Nanoseconds(0) : blame_.paid_at(record.bytes));
  // D2: a new urgent record brings the next test forward.
  const bool hurries = urgent && backlog_.has_urgent_news() && !(lane != nullptr && lane->partial());
  const bool is_subject_test = lane != nullptr && lane->refuses_subject();
  if (is_subject_test && !lane->has_other_failures() && !blame_.holds_new_records())
    return std::max(at, lane->test_at());
  const bool waits_for_target = blame_.pause().is_active() && (!is_new_urgent || blame_.holds_new_records()) &&
                                !(pending.blocks && blame_.passes_rejected());
  // The target's backoff stands for that of a lane which has only failed with it.
  // A rejection that only needs confirming is no test of its lane.
  if (lane != nullptr && (lane->is_proven() || !waits_for_target) && !pending.failures.has_proof(blame_.accepted()))
    at = std::max(at, lane->pause().end(hurries ? Urgency::new_urgent : urgency));
  if (!waits_for_target) return at;
  if (blame_.is_in_test() && !hurries) return kNever;
  if (pending.is_untried() && (blame_.suspects_one_record() || blame_.suspects_other_sites(record)))
    return std::max(at, blame_.pause().asked_until());
  return std::max(at, blame_.pause().end(hurries ? Urgency::new_urgent : urgency));
}

Nanoseconds Scheduler::own_wait(const TrackedRecord& pending) const {
  if (pending.blocks && pending.failures.rejections > 0 && blame_.passes_rejected())
    return pending.failures.paid_at(link_.is_metered());
  return pending.failures.next_attempt(blame_.accepted_beside(pending), link_.is_metered());
}

// A refill's share of the budget pays for one attempt of each copy, and not for tests of its lane (K5).
bool Scheduler::uses_retry_share(const TrackedRecord& pending) const {
  const bool is_retry = pending.failures.attempts >= kQuickAttempts || (pending.record.refill != 0 && pending.parked);
  return is_retry && !is_urgent(pending.record) && !pending.failures.kicked;
}

// The last fifth of the share is kept for small records that may have failed only because the target was down.
bool Scheduler::fits_retry_share(const TrackedRecord& pending, const std::optional<RetryShare>& share) const {
  // These attempts let a subject move on, or end cheaply in the quarantine.
  const bool is_exempt = pending.blocks || (!pending.is_large() && pending.failures.has_proof(blame_.accepted()));
  if (share && pending.failures.rejections > 0 && !is_exempt && has_spent_retries(pending.record)) return false;
  if (!share || !uses_retry_share(pending)) return true;
  const std::int64_t cost = link_.cost(pending.record.bytes) + kConnectionBytes;
  if (cost > share->bytes) return pending.failures.retried_in != share->period;
  const Failures& failures = pending.failures;
  const Lane* lane = backlog_.lane_of(pending.record);
  const bool may_work = lane != nullptr && lane->refuses_subject() && backlog_.has_many_lanes()
                            ? lane->has_delivered()
                            : failures.others_accepted(blame_.accepted());
  const bool is_promising = !pending.is_large() && failures.strikes == 0 && may_work;
  return share->used == 0 || share->used + cost <= (is_promising ? share->bytes : share->bytes / 5 * 4);
}

// A record that is larger than the share takes nothing from it, and gets one attempt a period.
RetryCharge Scheduler::retry_charge(const DueRecord& record) const {
  const std::optional<RetryShare> share = link_.retry_share();
  if (!share || is_urgent(record)) return {};
  const std::int64_t cost = link_.whole_cost(record.bytes) + kConnectionBytes;
  return {share->period, cost > share->bytes ? 0 : cost};
}

bool Scheduler::has_spent_retries(const DueRecord& record) const {
  const PastRejections past = past_ ? past_(record) : PastRejections();
  if (past.count < kQuickAttempts) return false;
  const RetryCharge charge = retry_charge(record);
  if (charge.period < 0 || charge.period != past.of_target.period) return false;
  if (charge.bytes == 0) return past.retried_in == charge.period;
  return past.of_target.bytes + charge.bytes > link_.retry_share().value_or(RetryShare{}).bytes;
}

// On a budget, a record that an earlier run saw rejected lets untried ones go first. Otherwise a device that runs only
// briefly would try the same records each time. With keep_order, it gives up its place only if it may not be sent.
bool Scheduler::park_if_rejected_before(TrackedRecord& pending) {
  if (!past_ || !link_.is_metered() || is_urgent(pending.record)) return false;
  if (backlog_.keeps_order(pending.record) ? !has_spent_retries(pending.record) : past_(pending.record).count == 0)
    return false;
  Failures& failures = pending.failures;
  failures = {.attempts = kQuickAttempts, .rejections = 1, .code = kRejectedUnproven};
  failures.first_at = failures.last_at = planned_at_;
  failures.accepted_at_first = failures.accepted_at_last = failures.accepted_at_rejection = blame_.accepted();
  backlog_.park_ready(pending);
  reconsider();
  return true;
}

}  // namespace holdfast
