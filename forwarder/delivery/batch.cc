#include "forwarder/delivery/batch.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "forwarder/code.h"
#include "forwarder/encoding/dropped_file.h"
#include "spool/record/file_key.h"

namespace holdfast {
namespace {

// A little of each record is kept until the batch ends. The last places are for urgent records.
constexpr std::size_t kLongestBatch = 8192, kUrgentPlaces = 256;
// At the end of a batch the link runs empty, and a gateway may need a round trip for a report. This takes 8 MiB.
constexpr std::size_t kLongestGatewayBatch = 40960;
// With nothing in flight, a batch ends sooner. Only on a metered uplink would that cost a round trip.
constexpr std::size_t kLongestDrainedBatch = 1000;
// Targets check their upstream's retention between batches, so a batch ends after this time. It goes on while a record
// has been open for kSlowRecord, because everything else would have to wait for that one.
constexpr Nanoseconds kGrowsFor = std::chrono::seconds(30), kSlowRecord = std::chrono::seconds(12);
constexpr Nanoseconds kUrgentPassEvery = std::chrono::seconds(5);  // so often an alarm need not wait for the rate
// A transfer pauses so that its batch can end: after the first time, or after the second if few places are left.
constexpr Nanoseconds kLongestTransfer = std::chrono::minutes(5), kShortestTransfer = std::chrono::seconds(10);
constexpr std::size_t kOfferBytes = 512;

// What the uplink is asked for in place of a record that goes in parts.
DueRecord message_of(const DueRecord& record, std::size_t bytes) {
  DueRecord message;
  message.priority = record.priority;
  message.bytes = bytes;
  return message;
}

// Whether the record would be part of an object's third or later attempt (D4).
bool is_paid_object_retry(const ObjectLimit& limit, const TrackedRecord& pending) {
  return limit.paid_at() != Nanoseconds(0) && !is_urgent(pending.record);
}

// For ordinary records. Only gateway targets are resumable.
std::size_t most_batch_places(const Backlog& backlog, const LinkGate& link) {
  return std::max(backlog.window().records, link.resumable() != nullptr ? kLongestGatewayBatch : kLongestBatch);
}

}  // namespace

Batch::Batch(Backlog& backlog, Blame& blame, Scheduler& scheduler, const LinkGate& link, DrainGate& drain,
             const Target& target, bool adapts_to_link)
    : backlog_(backlog),
      blame_(blame),
      scheduler_(scheduler),
      link_(link),
      drain_(drain),
      target_(target),
      adapts_to_link_(adapts_to_link && !backlog.sends_objects()),
      limit_(backlog.window().least_in_flight) {
  deliveries_.reserve(most_batch_places(backlog, link) + kUrgentPlaces);
  entries_.reserve(deliveries_.capacity());
}

// For ordinary records.
std::size_t Batch::places() const {
  return std::min(std::max(backlog_.window().records, kLongestBatch) + added_places_,
                  most_batch_places(backlog_, link_));
}

// Not in report(), because the target may still refer to the record there.
// Only a record that is freed adds a place: failed and large ones stay in memory until the batch ends. On a budget, a
// batch's bytes are divided among its failures (D4), so it stays short.
void Batch::release_accepted() {
  if (!keeps_short_ && !link_.is_metered()) added_places_ += to_release_.size();
  for (const auto& [place, landed] : to_release_) {
    entries_[place].attempt.pending = &released_;
    deliveries_[place].record = &released_.record;
    std::string().swap(deliveries_[place].wire_key);
    backlog_.release(landed);
  }
  to_release_.clear();
}

Result<void> Batch::fill(Nanoseconds now) {
  if (backlog_.sends_objects() && !entries_.empty()) return {};
  release_accepted();
  rate_wait_.reset();
  if (entries_.empty()) accepted_before_ = blame_.accepted();
  while (!target_hold_ && backlog_.in_flight().size() < backlog_.window().records) {
    TrackedRecord* pending = scheduler_.next(now);
    if (pending == nullptr || !takes(*pending, now)) break;
    const std::size_t bytes = adapts_to_link_ ? target_.wire_bytes(pending->record) : 0;
    const bool in_parts = link_.goes_in_parts(pending->record.bytes), urgent = is_urgent(pending->record);
    if (in_parts && should_pause(now)) break;
    const auto slot = in_parts ? FlightLimit::Slot{0, urgent} : limit_.find_slot(bytes, urgent, now);
    if (!slot) break;
    if (const Nanoseconds wait = drain_.wait(*pending, now); wait > Nanoseconds(0)) {
      rate_wait_ = wait;
      break;
    }
    const Result<bool> loaded = backlog_.load(*pending);
    if (!loaded.ok()) return loaded.error();
    if (!*loaded) continue;
    if (!admit(*pending, in_parts, now)) break;
    HOLDFAST_TRY(stamp_admitted(*pending, in_parts));
    has_urgent_transfer_ = has_urgent_transfer_ || (in_parts && urgent);
    add(*pending, *slot, now);
    if (const auto outcome = screen_ ? screen_(pending->record) : std::nullopt) withhold_last(*outcome, now);
  }
  return {};
}

// Urgent records do not share the next attempt of an object that has failed (D2).
bool Batch::fits_object(const TrackedRecord& pending) const {
  const ObjectLimit& limit = blame_.objects();
  const auto share = is_paid_object_retry(limit, pending) ? link_.retry_share() : std::nullopt;
  if (share && share->used + link_.cost(pending.record.bytes) > share->bytes) return false;
  return entries_.size() < limit.records() && (has_ordinary_ || !limit.has_failed() || is_urgent(pending.record));
}

bool Batch::takes(const TrackedRecord& pending, Nanoseconds now) {
  if (entries_.empty()) return true;
  if (backlog_.sends_objects() && !fits_object(pending)) return false;
  // Behind other records, its attempt could begin after its deadline (M4).
  if (pending.deadline && !backlog_.sends_objects() && !backlog_.in_flight().empty()) return false;
  const bool urgent = is_urgent(pending.record);
  if (backlog_.bytes_in_flight() >= backlog_.window().bytes && (!urgent || pending.is_large())) return false;
  if (deliveries_.size() >= places() + (urgent ? kUrgentPlaces : 0)) return false;
  while (oldest_open_ < entries_.size() && entries_[oldest_open_].is_reported) ++oldest_open_;
  if (oldest_open_ == entries_.size())
    return (entries_.size() < kLongestDrainedBatch || link_.is_metered()) && now - entries_.front().sent_at < kGrowsFor;
  return urgent || now - entries_.front().sent_at < kGrowsFor || now - entries_[oldest_open_].sent_at >= kSlowRecord;
}

// A test must not be delayed by the rate, and nor should an alarm.
bool Batch::admit(const TrackedRecord& pending, bool in_parts, Nanoseconds now) {
  if (link_.uplinks() == nullptr) return true;
  const bool passes = is_urgent(pending.record) && !pending.is_large() && now >= next_urgent_pass_;
  const DueRecord offer = message_of(pending.record, kOfferBytes);
  const bool joins_object = backlog_.sends_objects() && !entries_.empty();
  const auto wait =
      link_.uplinks()->admit(in_parts ? offer : pending.record, passes || joins_object || blame_.is_down());
  if (in_parts && wait == Nanoseconds(0)) link_.uplinks()->reported(offer.bytes, false, true);
  if (wait != Nanoseconds(0)) rate_wait_ = wait;
  if (wait == Nanoseconds(0) && passes) next_urgent_pass_ = now + kUrgentPassEvery;
  return wait == Nanoseconds(0);
}

// After a failure the record is not sent, so the uplink must not wait for it.
Result<void> Batch::stamp_admitted(TrackedRecord& pending, bool in_parts) {
  Result<void> stamped = backlog_.stamp(pending);
  if (stamped.ok() || link_.uplinks() == nullptr) return stamped;
  if (!in_parts) link_.uplinks()->reported(pending.record.bytes, false, true);
  if (entries_.empty()) (void)link_.uplinks()->landed();
  return stamped;
}

// A retry is paid from the retry share in advance, so that several in flight cannot overdraw it.
void Batch::add(TrackedRecord& pending, const FlightLimit::Slot& slot, Nanoseconds now) {
  Entry entry{blame_.begin(pending, now), slot, now};
  const bool is_paid = scheduler_.uses_retry_share(pending) || is_paid_object_retry(blame_.objects(), pending);
  const auto share = is_paid ? link_.retry_share() : std::nullopt;
  if (share) {
    entry.attempt.cost = link_.cost(pending.record.bytes);
    entry.in_retry_share = entry.attempt.cost + kConnectionBytes <= share->bytes;
    if (entry.in_retry_share) link_.note_waste(0, entry.attempt.cost);
    entry.retried_in = share->period;
  }
  has_ordinary_ = has_ordinary_ || !is_urgent(pending.record);
  scheduler_.note_sent(pending);
  drain_.note_sent(pending, now);
  limit_.sent(slot);
  backlog_.send(pending);
  entries_.push_back(entry);
  deliveries_.push_back({&pending.record, wire_key(pending.record.key)});
}

// D13. The attempt has cost nothing, and says nothing about the target.
void Batch::withhold_last(const Outcome& outcome, Nanoseconds now) {
  Entry& entry = entries_.back();
  const Mark mark = entry.attempt.pending->mark();
  backlog_.times().note_outcome(entry.attempt.pending->record, outcome, true);
  entry.is_unsent = entry.is_withheld = has_withheld_ = true;
  apply(entries_.size() - 1, outcome, now);
  if (const auto parked = backlog_.parked().find(backlog_.place_of(mark)); parked != backlog_.parked().end())
    parked->second.failures.awaits_cost = false;
  entries_.pop_back();
  deliveries_.pop_back();
}

TransferControl::Grant Batch::admit_part(std::size_t place, std::size_t least, std::size_t most, std::size_t left) {
  const DueRecord& record = record_at(place);
  TargetLink* uplinks = link_.uplinks();
  for (std::size_t bytes = most;; bytes = std::max(bytes / 2, least)) {
    std::optional<Nanoseconds> wait = Nanoseconds(0);
    if (uplinks != nullptr) {
      wait.reset();
      if (link_.fits_part(bytes, left, is_urgent(record))) wait = uplinks->admit(message_of(record, bytes), false);
    }
    if (wait == Nanoseconds(0)) {
      ++open_parts_;
      return {bytes};
    }
    if (wait && wait != kNever) return {};
    // What is in flight was paid for in advance, and may cost less. With nothing there, waiting would not help.
    const bool has_others = open_parts_ > 0 || backlog_.bytes_in_flight() > 0;
    if (wait || has_others || bytes <= least) return {.must_pause = !has_others};
  }
}

void Batch::end_part(std::size_t place, std::size_t granted, bool arrived) {
  --open_parts_;
  if (TargetLink* uplinks = link_.uplinks()) uplinks->reported(granted, arrived, false);
  Entry& entry = entries_.at(place);
  if (!arrived) entry.lost_bytes += granted;
  if (!arrived || entry.is_reported || std::exchange(entry.has_progressed, true)) return;
  has_progressed_ = true;
  blame_.record_progressed(entry.attempt);
  scheduler_.reconsider();
}

bool Batch::should_pause(Nanoseconds now) const {
  if (entries_.empty()) return false;
  if (gives_way_) return true;
  const bool lacks_places = deliveries_.size() >= places();
  return target_hold_ || now - entries_.front().sent_at >= (lacks_places ? kShortestTransfer : kLongestTransfer);
}

bool Batch::may_give_way(Nanoseconds now) const {
  return !entries_.empty() && !has_urgent_transfer_ && now - entries_.front().sent_at >= kShortestTransfer;
}

void Batch::report(std::size_t place, const Outcome& outcome, Nanoseconds now) {
  Entry& entry = entries_.at(place);
  if (std::exchange(entry.is_reported, true)) return;
  if (outcome.kind == OutcomeKind::hold_lane) drain_.note_refused();
  TrackedRecord& pending = *entry.attempt.pending;
  backlog_.times().note_outcome(pending.record, outcome, entry.is_unsent && !pending.in_parts);
  const bool follows_run = pending.blocks && backlog_.run_of(pending.record) != nullptr;
  const std::optional<Outcome> rejection = final_answers_.judge(pending, outcome, follows_run, now);
  const bool passes_requests = follows_run && is_relayed_request(pending.record);
  apply(place, rejection ? *rejection : outcome, now);
  if (passes_requests) settle_passed_requests(now);
}

// D12. Another attempt could succeed because of the later request, such as a POST after the DELETE that undoes it.
void Batch::settle_passed_requests(Nanoseconds now) {
  std::erase_if(backlog_.parked(), [&](const auto& entry) {
    const TrackedRecord& passed = entry.second;
    const Outcome* rejection = passed.was_passed ? passed.failures.rejection.get() : nullptr;
    if (rejection == nullptr) return false;
    final_answers_.note_proven(*rejection, now);
    if (refuses_credentials(*rejection)) return false;
    settle(passed.record, *rejection);
    return true;
  });
}

void Batch::apply(std::size_t place, const Outcome& outcome, Nanoseconds now) {
  Entry& entry = entries_[place];
  TrackedRecord& pending = *entry.attempt.pending;
  // With keep_order, later records must not reach the failing target first.
  const bool is_partial = outcome.partly_delivered && !backlog_.keeps_order(pending.record);
  const bool holds_target = outcome.kind == OutcomeKind::hold_target && !is_partial;
  const bool needs_no_proof = is_final_at_once(outcome);  // it shows that the target works (D1)
  // A command that was rejected must not run later (M10).
  const bool is_final =
      outcome.kind == OutcomeKind::rejected &&
      (needs_no_proof || entry.is_withheld || pending.deadline || pending.failures.has_proof(blame_.accepted()));
  // While parts arrive, a cut is the link's fault and no record's.
  if (holds_target && pending.in_parts && has_progressed_) entry.is_unsent = true;
  // A gateway has waited a while for its join, and the closing piece may ask again at once (D11).
  if (!link_.is_metered() && outcome.state == std::string_view("join_in_progress")) entry.is_unsent = true;
  // As a lane's test, a closing piece can do no better before its data pieces. They go next, and it waits (D11).
  const bool has_passed_test = entry.attempt.tests_lane && !is_partial && !holds_target &&
                               outcome.state == std::string_view("pieces_missing") &&
                               backlog_.precedes_its_pieces(pending.record);
  if (has_passed_test) blame_.record_progressed(entry.attempt);
  const bool was_not_tried = (has_passed_test && backlog_.waits_for_pieces(pending.record)) ||
                             (entry.is_unsent && (holds_target || outcome.kind == OutcomeKind::retry));
  entry.has_failed = entry.is_charged = !is_accepted(outcome) && !was_not_tried;
  if (entry.has_failed && !is_final) ++fates_.failed;
  entry.attempt.refuses_subject =
      !is_partial && !pending.failures.patience_ends && refuses_subject(outcome, entry.is_unsent);
  const bool has_crossed = entry.attempt.refuses_subject && !entry.is_unsent && !pending.is_large();
  // The target may know better by now how well the record compresses.
  const bool is_carried = adapts_to_link_ && (is_accepted(outcome) || is_partial || has_crossed);
  limit_.reported(entry.slot, is_carried ? std::min(entry.slot.bytes, target_.wire_bytes(pending.record)) : 0,
                  now - entry.sent_at, now);
  if (TargetLink* uplinks = pending.in_parts ? nullptr : link_.uplinks())
    uplinks->reported(pending.record.bytes, is_accepted(outcome), was_not_tried || entry.is_withheld);
  if (entry.in_retry_share) link_.note_waste(0, -entry.attempt.cost);
  if (entry.is_withheld) {
    entry.attempt.cost = 0;
  } else if (entry.has_failed) {
    entry.attempt.cost = link_.whole_cost(pending.in_parts ? kOfferBytes + entry.lost_bytes : pending.record.bytes);
    link_.note_waste(entry.attempt.cost, entry.in_retry_share ? entry.attempt.cost : 0);
    if (entry.retried_in && !entry.in_retry_share) pending.failures.retried_in = entry.retried_in;
  }
  if (is_accepted(outcome) || is_final) settle(pending.record, outcome);
  entry.attempt.was_unsent = pending.record.surely_unsent;
  if (!entry.is_withheld) pending.record.surely_unsent = false;
  const std::size_t landed = backlog_.land(pending);
  if (is_accepted(outcome) && !pending.is_large() && !pending.in_parts) to_release_.push_back({place, landed});

  if (holds_target && (!target_hold_ || outcome.retry_after > target_hold_->retry_after)) target_hold_ = outcome;
  if (is_accepted(outcome) || needs_no_proof) {
    blame_.record_accepted(entry.attempt);
  } else if (is_final) {
    blame_.record_quarantined(entry.attempt);
  } else if (was_not_tried || (holds_target && backlog_.sends_objects())) {
    blame_.record_unsent(entry.attempt);
  } else {
    entry.is_charged = blame_.record_failed(entry.attempt, outcome, entries_.size() == 1, now);
  }
  scheduler_.reconsider();
}

void Batch::settle(const DueRecord& record, const Outcome& outcome) {
  if (settlements_.empty()) settlements_.reserve(std::min(backlog_.in_flight().size(), kSettleTogether));
  Settlement& settlement = settlements_.emplace_back();
  settlement.sequence = record.sequence;
  if (outcome.kind == OutcomeKind::duplicate) {
    const bool is_row = is_file_key(record.key) && find_header(record.envelope, kLineHeader);
    const bool unexpected = record.surely_unsent && !outcome.harmless && record.refill == 0 && !is_row;
    settlement.fate = unexpected ? Fate::duplicate_unexpected : Fate::duplicate;
    ++(unexpected ? fates_.duplicates_unexpected : fates_.duplicates);
  } else if (outcome.kind == OutcomeKind::rejected) {
    settlement.fate = Fate::rejected;
    settlement.reason = outcome.reason == Reason::none ? Reason::rejected : outcome.reason;
    settlement.words = outcome.words;
    ++fates_.rejected;
  } else {
    ++fates_.delivered;
    fates_.maybe_repeated += record.surely_unsent ? 0U : 1U;
  }
  backlog_.note_settled(record);
  if (record.refill != 0 && on_copy_settled_) on_copy_settled_(record.refill, outcome);
}

void Batch::finish(const Result<void>& result, Nanoseconds now) {
  const std::optional<Outcome> named = target_hold_;
  const Outcome silence = hold_target(result.ok() ? "unreported" : code_of(result.error()));
  bool is_cut = !result.ok();
  for (std::size_t place = 0; place < entries_.size(); ++place) {
    is_cut = is_cut || !entries_[place].is_reported;
    report(place, silence, now);
  }
  const bool any_accepted = std::exchange(has_progressed_, false) || blame_.accepted() > accepted_before_;
  const std::int64_t cost = account_for_waste(link_.uplinks() ? link_.uplinks()->landed() : 0);
  // A connection that fails has a cost too, but it casts no doubt on a record, so the next one must wait (D3).
  const bool any_sent = std::ranges::any_of(entries_, &Entry::has_failed);
  if (!any_accepted && !entries_.empty()) blame_.batch_failed(any_sent ? cost : 0, now);
  if (is_cut || named) {
    const char* code = is_cut ? silence.state : named->state;
    blame_.target_down(*code != '\0' ? code : "refused", named ? named->retry_after : std::nullopt, now);
  }
  if (backlog_.sends_objects() && !entries_.empty()) judge_object(cost, is_cut, now);
  has_ordinary_ = has_urgent_transfer_ = gives_way_ = has_withheld_ = false;
  limit_.end_batch(is_cut);
  entries_.clear();
  deliveries_.clear();
  to_release_.clear();
  backlog_.end_batch();
  oldest_open_ = added_places_ = 0;
  target_hold_.reset();
}

void Batch::judge_object(std::int64_t cost, bool is_cut, Nanoseconds now) {
  ObjectLimit& limit = blame_.objects();
  // A few urgent records say nothing about the size of the object that they have passed.
  if (!has_ordinary_ && limit.has_failed() && entries_.size() < limit.records() && !target_hold_) return;
  if (!target_hold_) return limit.note_accepted();
  const auto sent = static_cast<std::size_t>(std::ranges::count_if(entries_, &Entry::has_failed));
  const bool is_unanswered = is_cut || target_hold_->state == std::string_view("no_answer");
  // On a budget a refusal counts as a cut, because a server may refuse only large objects.
  if (sent > 0) limit.note_failed(sent, cost, is_unanswered || link_.is_metered(), link_.is_metered(), now);
}

// Returns what the failed attempts have cost. The link's own count replaces the estimates.
std::int64_t Batch::account_for_waste(std::int64_t measured) {
  std::int64_t estimated = 0;
  for (const Entry& entry : entries_) estimated += entry.has_failed ? entry.attempt.cost : 0;
  if (estimated == 0) link_.note_waste(measured, 0);
  for (const Entry& entry : entries_) {
    if (!entry.has_failed) continue;
    const double share = static_cast<double>(entry.attempt.cost) / static_cast<double>(estimated);
    const auto correction = measured == 0 ? 0 : std::llround(share * static_cast<double>(measured - estimated));
    link_.note_waste(correction, entry.in_retry_share ? correction : 0);
    const auto parked = backlog_.parked().find(backlog_.place_of(entry.attempt.pending->mark()));
    if (!entry.is_charged || parked == backlog_.parked().end()) continue;
    parked->second.failures.wasted += correction;
    parked->second.failures.awaits_cost = false;
  }
  return measured == 0 ? estimated : measured;
}

}  // namespace holdfast
