#include "forwarder/delivery/blame.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "forwarder/code.h"
#include "forwarder/delivery/backlog/quiet_subjects.h"
#include "forwarder/delivery/fault_report.h"
#include "forwarder/delivery/final_answers.h"
#include "forwarder/delivery/state/internal_error.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kMeteredBackoffCap = std::chrono::hours(1);
// A long run of bad records looks like an outage. Each false alarm multiplies the patience, so few are needed to get
// past the run.
constexpr std::uint32_t kPatienceFactor = 4, kMostPatience = 1U << 16, kMostMeteredPatience = 16;
constexpr std::uint64_t kAcceptedToResetPatience = 16;
constexpr std::uint32_t kTestsOfAnOutage = 6;  // after so many failed, it was no false alarm
constexpr std::uint32_t kTestsBeforeLaneIsSuspected = 3;
// Among many held subjects, those that have never been delivered reach the longest wait so much sooner.
constexpr std::uint32_t kUnreadBackoffFactor = 3;
constexpr std::uint32_t kMostPassedRecords = 1024;   // about as many as are tracked singly (D8)
constexpr std::uint32_t kMostPassedRepeats = 16384;  // the requests of five seconds, on a fast link
// D14. A search for a good record begins after so many backoffs, and pauses and ends when so many records
// have failed. A longer one would make an hour of 500s too costly.
constexpr std::uint32_t kBackoffsBeforeSearch = 3;
constexpr std::ptrdiff_t kSearchPause = 16, kSearchEnd = 32;
// D14. A record whose connection ends after this time has had no response, whatever the target calls it.
constexpr Nanoseconds kHungAfter = std::chrono::seconds(10);
// D14. A receiver that refuses half of all requests refuses a record so often once in 16 million.
constexpr std::uint32_t kMostChanceFailures = 24;
constexpr Nanoseconds kLongestChance = std::chrono::minutes(5), kBackoffByChance = std::chrono::seconds(8);
// One record that is accepted after a strike may only have been repaired.
constexpr Nanoseconds kErraticForEach = std::chrono::seconds(30);

const char* code_for_status(const Outcome& outcome) {
  if (*outcome.state != '\0') return outcome.state;
  return outcome.kind == OutcomeKind::rejected ? kRejectedUnproven : "refused";
}

// The lane that a failure may be about. `is_cut`: there was no response.
LaneKey lane_name(const DueRecord& record, const Outcome& outcome, bool is_cut) {
  LaneKey name;
  if (is_cut || scope_of(outcome) == FailureScope::size) name = size_lane(record);
  if (scope_of(outcome) == FailureScope::site) name = site_lane(record);
  return name.is_none() ? subject_lane(record) : name;
}

bool has_no_response(const Outcome& outcome) {
  return outcome.state == std::string_view("no_answer");
}

// A failure of one of a gateway's targets says nothing about the link or about other subjects.
LaneKey refused_lane(const DueRecord& record, const Outcome& outcome) {
  return lane_name(record, outcome, has_no_response(outcome) && outcome.scope != FailureScope::hub_target);
}

// D14. A subject's newest record waits for all untried ones, so a backoff for each bad one would stall it. The search
// ends before failed records are no longer tracked singly, because those would lose their order.
bool continues_search(Backlog& backlog, const SendAttempt& attempt, const Outcome& outcome, std::uint64_t accepted) {
  const TrackedRecord& test = *attempt.pending;
  if ((!attempt.tests_target && !attempt.tests_lane) || !test.is_state || test.is_large()) return false;
  if (has_had_internal_error(test.failures)) return false;
  if (outcome.kind != OutcomeKind::retry || outcome.retry_after || backlog.parked().size() >= backlog.window().held ||
      !is_internal_error(causes_of(outcome, attempt.began)))
    return false;
  const auto has_failed = [&](const auto& entry) { return has_internal_error(entry.second.failures, accepted); };
  const std::ptrdiff_t failed = 1 + std::ranges::count_if(backlog.parked(), has_failed);
  return failed != kSearchPause && failed < kSearchEnd;
}

// D14. A site's lane may have skipped earlier records of a subject that now has a lane of its own.
void inherit_skipped(Lanes& lanes, const DueRecord& record) {
  const auto own = find_subject(lanes, record), site = lanes.find(site_lane(record));
  if (own == lanes.end() || site == lanes.end()) return;
  if (own->second.oldest() || own->second.first() != 0 || site->second.first() == 0) return;
  own->second.return_to(site->second.first());
  own->second.count_untried(record.priority);
}

}  // namespace

StandingKind Blame::standing() const {
  if (streak_.is_down) return StandingKind::cut_off;
  return streak_.several_failed ? StandingKind::doubted : StandingKind::good;
}

// An ordered receiver rejects what it already has. A long run of other rejections may mean that the target rejects
// everything for a while, and each attempt to pass it puts the order at risk.
bool Blame::passes_rejected() const {
  const bool was_rejected = std::string_view(streak_.code) == kRejectedUnproven || streak_.code == streak_.final_code;
  if (!backlog_.has_ordered_records() || holds_new_records() || !was_rejected) return false;
  if (!link_.is_metered()) return streak_.new_rejected <= kMostPassedRecords && streak_.rejected <= kMostPassedRepeats;
  const std::optional<RetryShare> share = link_.retry_share();
  return streak_.new_rejected == 0 && (!share || share->used + streak_.rejected_cost <= share->bytes / 2);
}

Nanoseconds Blame::paid_at(std::size_t record_bytes) const {
  if (!link_.is_metered() || streak_.failed_batches < kQuickAttempts || streak_.last_cost == 0) return Nanoseconds(0);
  return streak_.last_at +
         wait_for_waste(std::min(streak_.last_cost, link_.cost(std::max(record_bytes, kLargeRecordBytes))), true);
}

// A cap that the owner has chosen also holds on a budget.
BackoffOptions Blame::backoff() const {
  BackoffOptions options = backlog_.window().backoff;
  if (link_.is_metered() && options.cap == BackoffOptions{}.cap) options.cap = kMeteredBackoffCap;
  return options;
}

// A gateway routes by subject.
std::uint64_t Blame::accepted_beside(const TrackedRecord& pending) const {
  if (!pending.failures.of_one_route) return accepted_;
  const auto found = find_subject(accepted_by_subject_, pending.record);
  return found == accepted_by_subject_.end() ? 0 : found->second;
}

void Blame::extend(Pause& pause, std::optional<Nanoseconds> asked, Nanoseconds now) {
  BackoffOptions options = backoff();
  if (!link_.is_metered() && &pause == &streak_.outage) options = backoff_for(streak_.code, pause.failures(), options);
  pause.extend(options, random_(), asked, now);
}

SendAttempt Blame::begin(TrackedRecord& pending, Nanoseconds now) {
  SendAttempt attempt{&pending, holds_new_records() || (pending.parked && pause().is_active())};
  attempt.began = now;
  just_failed_.reset();
  Lane* lane = pending.parked ? backlog_.lane_of(pending.record) : nullptr;
  attempt.tests_lane = lane != nullptr;
  if (lane != nullptr) lane->begin_test();
  if (attempt.tests_target) ++tests_;
  if (is_urgent(pending.record) && backlog_.take_urgent_news()) {
    if (attempt.tests_target) (holds_new_records() ? streak_.outage : streak_.retries).note_new_urgent(now);
    if (lane != nullptr) lane->pause().note_new_urgent(now);
  }
  return attempt;
}

// Returns the lane that it has tested, if that is still held.
Lane* Blame::end_attempt(const SendAttempt& attempt) {
  if (attempt.tests_target) --tests_;
  Lane* lane = attempt.tests_lane ? backlog_.lane_of(attempt.pending->record) : nullptr;
  if (lane != nullptr) lane->end_test();
  return lane;
}

void Blame::record_accepted(const SendAttempt& attempt) {
  const Lane* tested = end_attempt(attempt);
  if (attempt.tests_target || attempt.tests_lane) failed_tests_ = 0;
  const bool passed_a_run = tested != nullptr && attempt.pending->is_newest && tested->skipped() > patience_;
  if (streak_.lost_patience || passed_a_run) patience_ = std::min(patience_ * kPatienceFactor, kMostPatience);
  const std::uint32_t failed_tests = std::max(streak_.outage.failures(), tested ? tested->pause().failures() : 0);
  if (++accepted_ - accepted_at_failure_ >= kAcceptedToResetPatience || failed_tests >= kTestsOfAnOutage)
    patience_ = kLeastPatience;
  if (attempt.pending->failures.strikes > 0)
    erratic_until_ =
        std::min(std::max(erratic_until_, attempt.began) + kErraticForEach, attempt.began + kLongestChance);
  const DueRecord& record = attempt.pending->record;
  delivered_.insert(record);
  sites_.note_accepted(record);
  if (const auto at = find_subject(accepted_by_subject_, record); at != accepted_by_subject_.end())
    at->second = accepted_;
  if (attempt.pending->blocks) {
    if (RejectedRun* run = backlog_.run_of(record)) search_delay_.note_bad_records(*run);
    for (auto& [place, other] : backlog_.parked()) {
      if (other.record.sequence >= record.sequence || subject_key(other.record) != subject_key(record)) continue;
      other.was_passed = true;
      other.failures.needs_successor = false;
    }
  }
  Lanes& lanes = backlog_.lanes();
  if (RejectedRun* run = backlog_.run_of(record); run != nullptr && !attempt.pending->blocks) {
    run->passable_before = 0;
    const auto lane = find_lane(lanes, record);
    lane->second.pause().skip(false);
    backlog_.leave_run(lane, attempt.pending->mark(), false);
  }
  for (auto lane = find_lane(lanes, attempt.pending->record); lane != lanes.end();) {
    if ((lane->second.is_blocked() || lane->second.run()) && !attempt.pending->blocks) break;
    // It was sent before the refusal.
    const std::optional<Mark>& oldest = lane->second.oldest();
    if (oldest && !attempt.tests_lane && record.sequence < oldest->sequence) break;
    backlog_.release_lane(lane);
    lane = find_lane(lanes, attempt.pending->record);
  }
  for (auto at = first_partial_lane(lanes); at != lanes.end() && at->second.partial(); ++at) {
    if (at->second.partial()->note_accepted(record.envelope.subject) || awaits_recovery_)
      at->second.pause().skip(false);
  }
  awaits_recovery_ = is_unconfirmed_ = false;
  end_streak();
}

void Blame::end_streak() {
  if (*streak_.code == '\0') return;
  backlog_.note_recovery(holds_new_records());
  streak_ = {};
}

// It ends the attempt's role as a test, but is no proof against another record. A rejection must still be confirmed.
void Blame::record_progressed(SendAttempt& attempt) {
  // Parts that reach a gateway say nothing about the targets for which partly delivered records wait.
  const Lane* own = backlog_.lane_of(attempt.pending->record);
  if (own != nullptr && own->partial()) return;
  end_attempt(attempt);
  attempt.tests_target = attempt.tests_lane = false;
  TrackedRecord& pending = *attempt.pending;
  if (pending.failures.rejections == 0) pending.failures = {};
  Lanes& lanes = backlog_.lanes();
  for (auto lane = find_lane(lanes, pending.record); lane != lanes.end() && !lane->second.is_blocked();) {
    if (lane->second.run()) break;
    backlog_.release_lane(lane);
    lane = find_lane(lanes, pending.record);
  }
  end_streak();
}

void Blame::record_quarantined(const SendAttempt& attempt) {
  end_attempt(attempt);
  streak_.is_down = false;
  const auto lane = find_lane(backlog_.lanes(), attempt.pending->record);
  if (lane == backlog_.lanes().end()) return;
  if (lane->second.run() && !attempt.pending->was_passed) search_delay_.note_bad_records(*lane->second.run());
  if (lane->second.run()) return backlog_.leave_run(lane, attempt.pending->mark(), attempt.pending->blocks);
  if (attempt.pending->blocks || lane->second.partial()) backlog_.release_lane(lane);
}

void Blame::record_unsent(const SendAttempt& attempt) {
  end_attempt(attempt);
  backlog_.put_back(*attempt.pending);
}

// Returns the record with this failure counted. The failure of a lane's test is charged to that lane too.
TrackedRecord Blame::charge(const SendAttempt& attempt, const Outcome& outcome, bool is_strike, Nanoseconds now) {
  TrackedRecord pending = *attempt.pending;
  if (Lane* lane = end_attempt(attempt)) {
    lane->fail_test(pending, outcome, attempt.refuses_subject, accepted_, now);
    extend(lane->pause(), outcome.kind == OutcomeKind::hold_lane ? outcome.retry_after : std::nullopt, now);
  }
  const bool is_rejection = outcome.kind == OutcomeKind::rejected;
  Failures& failures = pending.failures;
  failures.may_be_chance = outcome.kind == OutcomeKind::retry && !has_no_response(outcome) && now < erratic_until_ &&
                           pending.is_state && !is_urgent(pending.record) && !link_.is_metered() &&
                           failures.attempts < kMostChanceFailures &&
                           (failures.attempts == 0 || now < failures.first_at + kLongestChance);
  if (failures.may_be_chance && failures.strikes > 0) is_strike = false;
  // Many records that fail again cost more than one, so their waits grow faster.
  if (is_strike) failures.strikes += failures.strikes > 0 && streak_.several_failed ? 2 : 1;
  if (is_rejection) streak_.rejected_cost += attempt.cost;
  if (is_rejection && failures.rejections == 0) ++streak_.rejected;
  // The repeats of an earlier run come before this run's first acceptance.
  if (is_rejection && failures.attempts == 0 && (attempt.was_unsent || accepted_ > 0)) ++streak_.new_rejected;
  if (is_rejection && failures.rejections++ == 0) failures.accepted_at_rejection = accepted_;
  if (failures.attempts++ == 0) {
    failures.first_at = now;
    failures.accepted_at_first = accepted_;
  }
  failures.wasted += attempt.cost;
  if (failures.attempts == 1 && backlog_.was_refused_with_subject(pending.mark())) {
    ++failures.attempts;
    failures.wasted += attempt.cost;
  }
  failures.of_one_route = outcome.scope == FailureScope::hub_target && !is_rejection;
  if (failures.of_one_route) {
    if (accepted_by_subject_.size() > 4 * backlog_.window().held) accepted_by_subject_.clear();
    accepted_by_subject_.try_emplace(subject_lane(pending.record), 0);
  }
  failures.code = streak_.code = code_for_status(outcome);
  const bool is_final_answer = is_rejection && failures.patience_ends;
  // The oldest record has shown that this answer lasts, so a successor needs no second attempt.
  if (is_final_answer && pending.blocks && backlog_.run_of(pending.record) != nullptr)
    failures.rejections = std::max(failures.rejections, kQuickAttempts);
  streak_.final_code = is_final_answer ? streak_.code : nullptr;
  if (is_rejection) failures.needs_successor = is_final_answer && !pending.was_passed;
  if (is_relayed_request(pending.record))
    failures.rejection = is_rejection ? std::make_shared<Outcome>(outcome) : nullptr;
  failures.last_at = now;
  failures.asked_until = now + asked_wait(backlog_.window().backoff, outcome.retry_after);
  failures.accepted_at_last = accepted_at_failure_ = accepted_;
  failures.kicked = false;
  failures.awaits_cost = link_.is_metered();
  failures.back_off(backlog_.window().backoff, link_.is_metered(), random_());
  if (failures.may_be_chance) failures.backoff_until = std::min(failures.backoff_until, now + kBackoffByChance);
  if (failures.patience_ends > now) failures.backoff_until = std::min(failures.backoff_until, *failures.patience_ends);
  if (attempt.tests_target || attempt.tests_lane) {
    backlog_.next_round();
    if ((failures.attempts == 1 || pending.blocks) && !passes_rejected()) ++failed_tests_;
  }
  just_failed_ = pending.mark();
  pending.round = backlog_.round();
  pending.is_newest = pending.is_returning = false;
  return pending;
}

void Blame::park_refused(TrackedRecord pending, const Outcome& outcome, Nanoseconds now) {
  WaitCauses causes = causes_of(outcome, now);
  if (outcome.kind == OutcomeKind::rejected && !pending.failures.patience_ends)
    causes = {{.code = kRejectedUnproven,
               .detail = rejection_text(pending.record.id().short_hex(), rejection_error(outcome)),
               .seen_at = now}};
  pending.failures.causes = std::make_shared<const WaitCauses>(std::move(causes));
  if (Lane* lane = backlog_.lane_of(pending.record)) lane->note_causes(pending.failures.causes);
  backlog_.park(std::move(pending));
}

// False if too many lanes are held already.
bool Blame::hold(const LaneKey& name, const Outcome& outcome, Nanoseconds now) {
  Lane* lane = backlog_.hold_lane(name);
  if (lane == nullptr) return false;
  const bool is_named = outcome.kind == OutcomeKind::hold_lane;
  if (lane->hold(is_named, accepted_)) extend(lane->pause(), is_named ? outcome.retry_after : std::nullopt, now);
  return true;
}

// D5. After its second rejection a record lets one successor pass, whose acceptance is the proof.
void Blame::block_subject(TrackedRecord& pending, const Outcome& outcome, Nanoseconds sent_at, Nanoseconds now) {
  const bool may_block = pending.failures.rejections < kQuickAttempts;
  if (may_block) hold(subject_lane(pending.record), outcome, now);
  Lane* lane = backlog_.lane_of(pending.record);
  if (lane == nullptr) return;
  const bool had_run = lane->run() != nullptr;
  lane->note_failure_in_order(pending, may_block, delivered_.contains(pending.record), now);
  if (passes_rejected()) lane->pause().skip(false);
  if (pending.failures.patience_ends > now) lane->pause().end_by(*pending.failures.patience_ends);
  if (lane->run()) note_in_run(*lane, pending, outcome, had_run ? std::nullopt : std::optional(sent_at), now);
}

// D5. A rejection of the oldest record lets a successor go, unless the search is delayed. So does a successor's, while
// the run may be passed.
void Blame::note_in_run(Lane& lane, const TrackedRecord& pending, const Outcome& outcome,
                        std::optional<Nanoseconds> first_sent_at, Nanoseconds now) {
  RejectedRun& run = *lane.run();
  if (pending.blocks) run.successor = pending.mark();
  const bool was_passable = std::exchange(run.passable_before, 0) != 0, is_oldest = run.oldest == pending.mark();
  if (outcome.kind != OutcomeKind::rejected) return;
  // After a 401, other credentials further on may be valid, however many requests lie between.
  const bool may_reject_all = !backlog_.window().judges_records && !outcome.judges_record &&
                              !(refuses_credentials(outcome) && lane.has_several_credentials());
  if (may_reject_all && was_passable && !is_oldest && streak_.new_rejected > 0) run.note_risk(pending, now);
  const Nanoseconds round_trip = now - first_sent_at.value_or(run.rejected_at);
  run.rejected_at = now;
  const bool is_searching = may_reject_all && (first_sent_at || (was_passable && !is_oldest)) && passes_rejected();
  if (is_searching && !link_.is_metered() && outcome.reason <= Reason::rejected)
    search_delay_.extend(run, pending, round_trip, delivered_.contains(pending.record));
  if (now < run.delayed_until) return;
  if (!is_oldest && !(was_passable && passes_rejected() && now >= run.resumes_at())) return;
  run.passable_before = backlog_.next_sequence();
  if (lane.can_supply_next()) lane.pause().skip(false);
}

void Blame::make_dormant(const DueRecord& record) {
  const auto lane = find_subject(backlog_.lanes(), record);
  if (lane != backlog_.lanes().end()) backlog_.make_dormant(lane, lane->second.test_at());
}

// Records of a lane that the target has named count as one.
void Blame::doubt(const SendAttempt& attempt, const LaneKey& held_lane, Nanoseconds now) {
  const Sequence sequence = attempt.pending->record.sequence;
  const std::string_view site = relayed_site(attempt.pending->record);
  if (is_urgent(attempt.pending->record)) ++streak_.urgent_failed;
  sites_.note_failure(attempt.pending->record);
  if (!site.empty() && streak_.sites.size() <= kFewSites) streak_.sites.emplace(site);
  if (streak_.first_failed == 0) {
    streak_.first_failed = sequence;
    streak_.first_held_lane = held_lane;
  } else if (sequence != streak_.first_failed && (held_lane.is_none() || held_lane != streak_.first_held_lane)) {
    streak_.several_failed = true;
  }
  if (streak_.several_failed && (attempt.tests_target || !streak_.retries.is_active()))
    extend(streak_.retries, std::nullopt, now);
}

std::uint32_t Blame::patience() const {
  return link_.is_metered() ? std::min(patience_, kMostMeteredPatience) : patience_;
}

FailureKind Blame::kind_of(const SendAttempt& attempt, const Outcome& outcome) const {
  // With keep_order, later records must not reach the failing target first.
  if (outcome.partly_delivered && !backlog_.keeps_order(attempt.pending->record)) return FailureKind::partly_delivered;
  if (outcome.kind == OutcomeKind::hold_target) return FailureKind::of_target;
  if (outcome.kind == OutcomeKind::rejected) return FailureKind::rejected;
  if (outcome.kind != OutcomeKind::hold_lane) return FailureKind::retry;
  const Lane* own = attempt.refuses_subject ? backlog_.lane_of(attempt.pending->record) : nullptr;
  return attempt.refuses_subject && (own == nullptr || !own->partial()) ? FailureKind::of_subject
                                                                        : FailureKind::of_lane;
}

FailureEvidence Blame::gather_evidence(const SendAttempt& attempt, const Outcome& outcome, bool was_alone) const {
  const TrackedRecord& pending = *attempt.pending;
  const LaneKey lane = refused_lane(pending.record, outcome);
  const std::string_view site = relayed_site(pending.record);
  return {
      .kind = kind_of(attempt, outcome),
      .has_no_response = has_no_response(outcome),
      .reports_outage = is_outage(outcome.state),
      .is_of_one_route = outcome.scope == FailureScope::hub_target,
      .is_new = !pending.parked,
      .is_untried = pending.is_untried(),
      .is_large = pending.is_large(),
      .is_urgent = is_urgent(pending.record),
      .has_failed_before = !pending.is_untried() || backlog_.was_refused_with_subject(pending.mark()),
      .was_alone = was_alone,
      .is_test = attempt.tests_target || attempt.tests_lane || (was_alone && (pending.parked || is_unconfirmed_)),
      .tests_lane = attempt.tests_lane,
      .others_were_accepted = pending.failures.others_accepted(accepted_beside(pending)),
      .is_metered = link_.is_metered(),
      .keeps_order = backlog_.keeps_order(pending.record),
      .has_free_lane = backlog_.lanes().size() < backlog_.window().held,
      .patience = patience(),
      .named_lanes = streak_.lanes_named,
      .first_failures = streak_.new_failed,
      .other_lane_failed = streak_.several_new_lanes || (streak_.new_failed > 0 && lane != streak_.first_new_lane),
      .is_relayed = !site.empty(),
      .other_site_failed = streak_.new_sites.size() > streak_.new_sites.count(site),
      .site_lanes = sites_.lanes_with(pending.record, lane),
  };
}

void Blame::note_evidence(const DueRecord& record, const Outcome& outcome, const FailureCharge& decided) {
  const LaneKey lane = refused_lane(record, outcome);
  if (decided.counts_named_lane) ++streak_.lanes_named;
  if (decided.counts_site_lane) sites_.count_lane(record, lane);
  if (decided.counts_site && streak_.new_sites.size() < 2) streak_.new_sites.emplace(relayed_site(record));
  if (!decided.counts_first_failure) return;
  if (streak_.new_failed++ == 0) streak_.first_new_lane = lane;
  streak_.several_new_lanes = streak_.several_new_lanes || lane != streak_.first_new_lane;
  streak_.lost_patience = streak_.lost_patience || decided.ends_patience;
}

bool Blame::record_failed(const SendAttempt& attempt, const Outcome& outcome, bool was_alone, Nanoseconds now) {
  const FailureEvidence seen = gather_evidence(attempt, outcome, was_alone);
  const FailureCharge decided = decide_charge(seen);
  if (seen.keeps_order) search_delay_.note_failure(attempt.pending->record.sequence, outcome);
  if (!decided.record) {
    record_unsent(attempt);
  } else if (seen.kind == FailureKind::of_target) {
    apply_target_failure(attempt, retry(outcome.state), seen, decided, now);
  } else if (decided.partial_lane) {
    apply_partial_delivery(attempt, outcome, decided, now);
  } else if (backlog_.put_back_if_joined(*attempt.pending)) {
    end_attempt(attempt);
  } else if (decided.subject) {
    apply_held_subject(attempt, outcome, decided, now);
  } else {
    apply_refusal(attempt, outcome, decided, now);
  }
  return decided.record;
}

void Blame::apply_refusal(const SendAttempt& attempt, const Outcome& outcome, const FailureCharge& decided,
                          Nanoseconds now) {
  Lane* tested = attempt.tests_lane ? backlog_.lane_of(attempt.pending->record) : nullptr;
  const Pause outage = streak_.outage, retries = streak_.retries, of_lane = tested ? tested->pause() : Pause();
  const bool searches = std::max(pause().failures(), of_lane.failures()) >= kBackoffsBeforeSearch &&
                        !link_.is_metered() && continues_search(backlog_, attempt, outcome, accepted_);
  TrackedRecord pending = charge(attempt, outcome, decided.strike, now);
  PartialLane* partial = tested != nullptr ? tested->partial() : nullptr;
  if (partial != nullptr && partial->note_failed_test(pending.record.envelope.subject, outcome, link_.is_metered()))
    tested->pause().skip(false);
  const LaneKey lane = refused_lane(pending.record, outcome);
  doubt(attempt, outcome.kind == OutcomeKind::hold_lane ? lane : LaneKey(), now);
  note_evidence(pending.record, outcome, decided);
  if (decided.site) hold(site_lane(pending.record), retry(outcome.state), now);
  if (backlog_.keeps_order(pending.record)) {
    block_subject(pending, outcome, attempt.began, now);
  } else if (decided.lane) {
    hold(lane, outcome, now);
    inherit_skipped(backlog_.lanes(), pending.record);
  }
  const bool was_failing = streak_.is_failing;
  streak_.is_failing = was_failing || decided.target;
  streak_.is_down = false;
  if (!streak_.is_failing) streak_.outage = {};
  if (streak_.is_failing && (attempt.tests_target || !was_failing)) extend(streak_.outage, std::nullopt, now);
  if (searches) {
    // The next test follows at once, and later backoffs do not grow for it.
    const auto take_back = [](Pause& extended, const Pause& before) {
      if (before.is_active() && extended.is_active()) extended = before;
      extended.skip(false);
    };
    take_back(streak_.outage, outage);
    take_back(streak_.retries, retries);
    if (Lane* held = backlog_.lane_of(pending.record)) take_back(held->pause(), held == tested ? of_lane : Pause());
  }
  park_refused(std::move(pending), outcome, now);
  make_dormant(attempt.pending->record);
}

// The response shows that the target works, and says nothing about the record.
void Blame::apply_held_subject(const SendAttempt& attempt, const Outcome& outcome, const FailureCharge& decided,
                               Nanoseconds now) {
  const DueRecord& record = attempt.pending->record;
  const char* const code = streak_.code;
  TrackedRecord pending = charge(attempt, outcome, decided.strike, now);
  streak_.code = code;
  if (streak_.is_down) end_streak();
  pending.failures.causes = std::make_shared<const WaitCauses>(causes_of(outcome, now));
  const bool has_delivered = delivered_.contains(record);
  Lane* lane = backlog_.hold_subject(record, has_delivered);
  if (lane == nullptr) return backlog_.keep_without_lane(pending);
  const bool begins_wait = attempt.tests_lane || !lane->pause().is_active();
  hold(subject_lane(record), outcome, now);
  if (lane->keeps_order()) block_subject(pending, outcome, attempt.began, now);
  lane->note_causes(pending.failures.causes);
  if (lane->keeps_order() && (!pending.blocks || lane->run())) return backlog_.park(std::move(pending));

  // The failure of the whole target is over if it has affected this subject.
  if (lane->has_other_failures()) end_streak();
  const bool was_receiving = lane->is_receiving();
  lane->restart_subject_tests(has_delivered);
  const std::uint32_t factor = backlog_.has_many_lanes() && lane->rank() > 0 ? kUnreadBackoffFactor : 1;
  if (begins_wait)
    lane->pause().set_wait(until_subject_test(backoff(), factor * lane->pause().failures(), now + phase_));
  pending.failures.backoff_until = now;
  backlog_.keep_in_subject(*lane, std::move(pending), attempt.pending->is_untried());
  if (was_receiving || is_urgent(lane->newest()) || !may_be_quiet(*lane, backlog_, link_)) return make_dormant(record);
  const auto held = find_subject(backlog_.lanes(), record);
  backlog_.make_dormant(held,
                        std::max(lane->test_at(), now + until_quiet_test(backoff(), held->first.name, now + phase_)));
}

// For the target and the record's other lanes this counts as a success. The record joins a lane of its own kind, which
// no new record enters. Only the first of each subject and the lane's tests are tracked singly.
void Blame::apply_partial_delivery(const SendAttempt& attempt, const Outcome& outcome, const FailureCharge& decided,
                                   Nanoseconds now) {
  const bool had_failed = *streak_.code != '\0', was_outage = holds_new_records();
  TrackedRecord pending = charge(attempt, outcome, decided.strike, now);
  const std::string& subject = attempt.pending->record.envelope.subject;
  if (had_failed) backlog_.note_recovery(was_outage);
  streak_ = {};
  Lanes& lanes = backlog_.lanes();
  for (auto lane = find_lane(lanes, pending.record); lane != lanes.end(); lane = find_lane(lanes, pending.record)) {
    if (PartialLane* partial = lane->second.partial(); partial != nullptr && !partial->shows_repair(outcome)) {
      if (partial->note_failed_test(subject, outcome, link_.is_metered())) lane->second.pause().skip(false);
      pending.failures.backoff_until = now;  // the lane's stands for it
      return park_refused(std::move(pending), outcome, now);
    }
    backlog_.release_lane(lane);
  }
  const LaneKey name{LaneKind::partly_delivered, hub_faults_key(outcome)};
  const bool is_first = !lanes.contains(name);
  if (is_first && !hold(name, hold_lane(outcome.state, outcome.retry_after), now))
    return park_refused(std::move(pending), outcome, now);
  awaits_recovery_ = awaits_recovery_ || is_first;
  Lane& lane = lanes.at(name);
  if (lane.add_partly_delivered(pending.record, outcome)) return park_refused(std::move(pending), outcome, now);
  lane.skip(pending.mark());
}

// With keep_order, a site whose records end the connection could fill the window, and so supply every test. Its lane
// is held just long enough to read past it, and is never tested.
void Blame::pass_over_site(const DueRecord& record, const Outcome& outcome, Nanoseconds now) {
  constexpr Nanoseconds kTimeToReadPast = std::chrono::seconds(10);
  if (relayed_site(record).empty() || !streak_.several_failed || !backlog_.is_full()) return;
  const LaneKey name = ordinary_site_lane(record);
  hold(name, outcome, now);
  backlog_.lanes().at(name).pause().set_wait(kTimeToReadPast);
}

// The target's own wait begins in target_down(), once for the batch.
void Blame::apply_target_failure(const SendAttempt& attempt, const Outcome& outcome, const FailureEvidence& seen,
                                 const FailureCharge& decided, Nanoseconds now) {
  TrackedRecord pending = charge(attempt, hold_target(outcome.state), decided.strike, now);
  if (now - attempt.began >= kHungAfter) pending.failures.code = "no_answer";
  const LaneKey lane = lane_name(pending.record, outcome, true);
  doubt(attempt, {}, now);
  if (seen.keeps_order) {
    block_subject(pending, outcome, attempt.began, now);
    if (seen.was_alone) pass_over_site(pending.record, outcome, now);
  } else if (seen.is_new && seen.is_relayed && !seen.is_large && !seen.is_urgent) {
    // Its site may fill the window, and the next test should be another's.
    const std::uint32_t lanes = sites_.count_lane(pending.record, lane);
    if (charges_site(lanes, true, false, seen.patience)) hold(site_lane(pending.record), outcome, now);
    if (holds_lanes_of_site(lanes) && streak_.several_failed) hold(lane, outcome, now);
  } else if (decided.lane || (seen.is_new && streak_.outage.failures() >= kTestsBeforeLaneIsSuspected)) {
    hold(lane, outcome, now);
  }
  if (!seen.keeps_order) inherit_skipped(backlog_.lanes(), pending.record);
  backlog_.park(std::move(pending));
}

void Blame::batch_failed(std::int64_t cost, Nanoseconds now) {
  ++streak_.failed_batches;
  streak_.was_reached = cost > 0 && suspects_records();
  streak_.last_cost = cost;
  streak_.last_at = now;
}

void Blame::target_down(const char* code, std::optional<Nanoseconds> asked, Nanoseconds now) {
  backlog_.stop_passing_runs();
  streak_.is_down = true;
  streak_.code = code;
  extend(streak_.outage, asked, now);
}

void Blame::probe_failed(const char* code, Nanoseconds began, Nanoseconds now) {
  if (backlog_.take_urgent_news()) streak_.outage.note_new_urgent(began);
  just_failed_.reset();
  batch_failed(0, now);
  target_down(code, std::nullopt, now);
}

void Blame::skip_waits(bool by_operator) {
  streak_.outage.skip(by_operator);
  streak_.retries.skip(by_operator);
  for (auto& [name, lane] : backlog_.lanes()) {
    lane.pause().skip(by_operator);
    if (by_operator && lane.run()) lane.run()->delayed_until = Nanoseconds(0);
  }
  for (auto& [place, pending] : backlog_.parked()) pending.failures.skip_wait(by_operator);
  backlog_.dormant().skip_waits(by_operator);
  if (!by_operator) return;
  objects_.skip_wait();
  failed_tests_ = 0;
  streak_.retries = {};
  streak_.last_cost = 0;
  backlog_.kick_untracked();
}

}  // namespace holdfast
