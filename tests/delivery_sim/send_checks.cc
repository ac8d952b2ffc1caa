// What may be sent, and when at the earliest: D1 (settlements), D2 (precedence, reserve), D3 (tests), D4, D5, D8
// and D14.

#include <algorithm>

#include "forwarder/clients/http/last_record_gate.h"
#include "tests/delivery_sim/checks.h"

namespace holdfast::sim {
namespace {

// D2. Traffic that was not measured yet when the record was admitted.
constexpr std::uint64_t kReserveSlack = 2 * kConnectionBytes;
// D3. One failed batch does not prove that the whole target fails; two calls with two records do.
constexpr int kCallsAsEvidence = 2;
// D3. A backoff with full jitter starts at 1 s, and at its cap of 60 s it averages 30 s.
constexpr int kEarlyTests = 20;
constexpr Nanoseconds kTestEvery = 10s;
// D3. Each connection that fails is followed by a backoff, whatever records wait.
constexpr int kMostFailedConnections = 30;
constexpr Nanoseconds kConnectionsCountedFor = 10s;
// D4. The scheduler sees only the sum of the traffic, so it may charge a record with as little as half of its waste.
constexpr double kWasteCharged = 0.5;
constexpr double kWasteUnit = 100e3;
// D4. The same holds for the share, and attempts that began together may all fail.
constexpr double kRetryShareMargin = 1.5;
// D4. A record this close to the share's size may be taken as larger than it.
constexpr double kNearlyWholeShare = 0.75;
// D8. fresh_share keeps some records beyond a tiny window, and failed records are remembered without a payload.
constexpr std::size_t kSpareRecords = 64, kRememberedFailures = 1024;

double retry_share(const Budget& budget) {
  return static_cast<double>(budget.bytes) / 10;
}

const char* outcome_text(const std::optional<Outcome>& outcome) {
  constexpr std::array kKinds = {"delivered", "duplicate", "retry", "hold_lane", "hold_target", "rejected"};
  return outcome ? kKinds.at(static_cast<std::size_t>(outcome->kind)) : "no response";
}

}  // namespace

Checks::Checks(World& world, std::size_t index, std::function<std::string()> alerts)
    : world_(world), seen_(world, index), alerts_(std::move(alerts)) {}

void Checks::started(std::shared_ptr<TargetLink> uplink) {
  seen_.uplink = std::move(uplink);
  seen_.running = true;
  seen_.started_at = world_.now();
  kicked();
}

void Checks::stopped() {
  seen_.running = false;
  observe();
  seen_.uplink.reset();
}

// A kick takes effect by the next step, so failures until then are forgotten too.
void Checks::kicked() {
  kick_pending_ = true;
  active_at_ = world_.now();
  seen_.forget_debts();
  outage_ = {};
  restart_watches();
}

// It allows one more test of the target. Every limit of D4 still holds.
void Checks::hurried() {
  active_at_ = world_.now();
  if (outage_.tests > 0) --outage_.tests;
}

void Checks::step_begins() {
  step_began_ = world_.now();
  if (kick_pending_) kicked();
  kick_pending_ = false;
}

void Checks::arrived(const Record& record) {
  seen_.add(record);
  unsent_.at(record.priority).push_back(&record);
  largest_record_ = std::max(largest_record_, record.bytes);
}

void Checks::settled(const Settlement& settlement) {
  const Record& record = world_.scenario.record(settlement.sequence);
  const RecordHistory& seen = seen_.of(record);
  if (settlement.fate != Fate::rejected && !seen.stored)
    fail(Rule::d1, "#{} was settled, but the upstream does not have it", record.sequence);
  if (settlement.fate == Fate::rejected && !seen.rejection_proven)
    fail(Rule::d1, "#{} was given up, but no record was accepted between its rejections", record.sequence);
  seen_.remove(record);
  // A record that goes to the quarantine has moved too.
  if (settlement.fate != Fate::rejected) return;
  for (Stopwatch* watch : {&silent_, &stuck_}) watch->reset(world_.now());
}

void Checks::offered(const Transfer& transfer, std::size_t batch) {
  const Record& record = *transfer.record;
  RecordHistory& seen = seen_.of(record);
  world_.journal.note(world_.now(), seen_.setup.name, "send #{} {} {} B, place {}, {} failures", record.sequence,
                      kSubjects.at(record.subject), record.bytes, transfer.place, seen.debt.failures);
  if (transfer.place == 0) {
    seen_.first_batch = batch;
    seen_.failed_alone = nullptr;
    call_began_ = world_.now();
    behind_transfer_ = nullptr;
    seen_.call_is_test = seen_.unanswered && seen_.failed_at > seen_.started_at;
    world_.read_uplink();
    observe();
    check_urgent_first(record);
    check_memory();
  }
  seen_.call_size = batch;
  // The link is measured for the whole call, so that response can no longer be told from this record's traffic.
  if (seen_.failed_alone != nullptr && seen_.failed_alone != &record) {
    double& wasted = seen_.of(*std::exchange(seen_.failed_alone, nullptr)).debt.wasted;
    wasted = std::max(0.0, wasted - seen_.sole_response);
  }
  if (seen.in_flight) fail(Rule::d4, "#{} is in flight twice", record.sequence);
  seen.in_flight = true;
  seen.offered_at = world_.now();
  seen.followed_failure = std::exchange(seen_.just_failed, {}).contains(record.subject);
  ++world_.in_flight.at(seen_.index).records;
  world_.in_flight.at(seen_.index).bytes += record.bytes;
  allow_for(transfer);
  check_reserve(record);
  if (!kick_pending_) check_test(record);
}

void Checks::check_urgent_first(const Record& record) {
  const Record* urgent = survey_.blameless_urgent;
  if (seen_.setup.order != Drain::priority || record.urgent() || urgent == nullptr) return;
  if (urgent->at < step_began_ && !seen_.of(*urgent).sent)
    fail(Rule::d2, "ordinary #{} goes before urgent #{}", record.sequence, urgent->sequence);
}

void Checks::check_reserve(const Record& record) {
  const auto in_reserve = [&] {
    const auto& budget = world_.uplink.budget;
    return budget && budget->reserve > 0 && budget->spent > budget->bytes - budget->reserve + kReserveSlack;
  };
  if (record.urgent() || !in_reserve()) return;
  world_.read_uplink();
  if (in_reserve()) fail(Rule::d2, "ordinary #{} uses the urgent reserve", record.sequence);
}

void Checks::check_test(const Record& record) {
  if (record.urgent()) outage_.last_test = &record;
  if (!outage_.evident_since || record.urgent()) return;
  const Nanoseconds lasted = world_.now() - *outage_.evident_since;
  if (++outage_.tests > kEarlyTests + lasted / kTestEvery)
    fail(Rule::d3, "{} records in {} s to a target that refuses everything", outage_.tests, lasted / 1s);
  const Record* small = survey_.blameless_small;
  const Record* previous = std::exchange(outage_.last_test, &record);
  if (small == nullptr || small->at >= step_began_ || small == &record || seen_.of(*small).in_flight) return;
  if (record.large() && world_.budget() != nullptr)
    fail(Rule::d3, "large #{} tests the target on a budget, while small #{} waits", record.sequence, small->sequence);
  // It may go in the place of its subject's newest record (D14).
  const bool stands_in = small->subject == record.subject && small->sequence == seen_.lane_of(record).newest;
  if (previous == &record && seen_.of(record).suspect && !stands_in)
    fail(Rule::d3, "#{} tests the target again, while #{} waits", record.sequence, small->sequence);
}

void Checks::check_failed_connection() {
  if (world_.now() - failed_connections_since_ > kConnectionsCountedFor) {
    failed_connections_since_ = world_.now();
    failed_connections_ = 0;
  }
  if (++failed_connections_ > kMostFailedConnections)
    fail(Rule::d3, "{} connections have failed within {} s", failed_connections_, kConnectionsCountedFor / 1s);
}

void Checks::check_retry(const Record& record) {
  RecordHistory::Debt& debt = seen_.of(record).debt;
  if (world_.now() < debt.asked_until) fail(Rule::d4, "#{} is sent before its Retry-After", record.sequence);
  if (debt.failures < 2) return;
  const Budget* budget = world_.budget();
  const double units = kWasteCharged * debt.wasted / kWasteUnit;
  const double least = std::max(1.0, budget != nullptr ? units * 60 : std::min(units, 3600.0));
  const double waited = to_seconds(world_.now() - debt.failed_at);
  if (waited < least)
    fail(Rule::d4, "#{} is sent {:.1f} s after failure {}, with {:.0f} B wasted", record.sequence, waited,
         debt.failures, debt.wasted);
  debt.share_was_spent = budget != nullptr && world_.period.further_attempts > kRetryShareMargin * retry_share(*budget);
}

// The attempt has failed, and is counted already.
void Checks::check_retry_share(const Transfer& transfer) {
  const Record& record = *transfer.record;
  RecordHistory::Debt& debt = seen_.of(record).debt;
  const Budget* budget = world_.budget();
  if (budget == nullptr || record.urgent() || debt.failures <= 2 || transfer.offered_at <= world_.period.began) return;
  const double share = retry_share(*budget);
  const bool exceeds_share = seen_.cost(record) + transfer.response + kConnectionBytes > kNearlyWholeShare * share;
  if (exceeds_share && std::exchange(debt.exempt_in_period, world_.period.number) != world_.period.number) return;
  world_.period.further_attempts += transfer.sent + transfer.response;
  if (debt.share_was_spent || transfer.sent > kRetryShareMargin * share)
    fail(Rule::d4, "with #{}, further attempts have wasted {:.0f} B of a budget of {} B", record.sequence,
         world_.period.further_attempts, budget->bytes);
}

void Checks::sent(const Transfer& transfer) {
  const Record& record = *transfer.record;
  if (!kick_pending_) check_retry(record);
  if (std::exchange(seen_.of(record).sent, true)) return;
  // With keep_order every record waits for its subject; store() checks that order.
  const bool any_order = seen_.setup.fresh_share > 0 || seen_.setup.keeps_order_of(record);
  // A test after a failure that reached the target may be any record, and so may the test of a failing lane.
  if (any_order || seen_.failure_reached_target || seen_.lane_of(record).was_troubled_since(record.at)) return;
  std::deque<const Record*>& unsent = unsent_.at(record.priority);
  for (; !unsent.empty() && unsent.front()->sequence <= record.sequence; unsent.pop_front()) {
    const Record& passed = *unsent.front();
    if (seen_.of(passed).sent || !seen_.is_pending(passed)) continue;
    if (seen_.setup.keeps_order_of(passed)) continue;
    if (seen_.lane_of(passed).was_troubled_since(passed.at) || seen_.setup.goes_in_parts(passed.bytes)) continue;
    world_.read_uplink();
    const bool was_deferred =
        is_metered() && passed.large() && (passed.at <= world_.period.began || world_.scenario.loses_clock);
    if (seen_.fits_budget(passed) && !was_deferred)
      fail(Rule::d5, "#{} is first sent before #{}", record.sequence, passed.sequence);
  }
}

// D14. If the subject's newest record is stored, each earlier one that is still to come needs one of the exceptions.
void Checks::check_last_state(const Record& record) {
  const LaneHistory& lane = seen_.lane_of(record);
  const RecordHistory& newest = seen_.of(record);
  if (record.sequence != lane.newest || seen_.setup.fresh_share > 0) return;
  if (lane.is_held && is_metered()) return;  // the budget may have nothing left for its oldest record (D5)
  const bool follows_failure = newest.followed_failure || lane.failed_at >= newest.offered_at;
  for (auto next = lane.pending.begin(); next != lane.pending.end() && *next < record.sequence; ++next) {
    const Record& earlier = world_.scenario.record(*next);
    const RecordHistory& seen = seen_.of(earlier);
    if (seen.stored || seen.seems_bad || seen.rejections > 0) continue;
    if (seen.is_being_refused && !seen_.setup.parallel) continue;
    const bool has_failed = seen.accepted_at_failure.has_value();
    const bool must_wait = seen.asked_until > newest.offered_at || earlier.large() || record.urgent();
    if (has_failed && (follows_failure || must_wait || is_metered())) continue;
    if (record.urgent() && seen.had_no_response) continue;
    if (record.urgent() && seen.in_flight && world_.now() - newest.offered_at >= LastRecordGate::kLongestUrgentWait)
      continue;
    // Photos differ in size, and so in their lanes and in what the budget lets pass.
    if (earlier.large() && (is_metered() || seen_.setup.sends_parts || lane.was_troubled_since(earlier.at))) continue;
    fail(Rule::d14, "the newest record #{} arrives before #{}, which {}", record.sequence, earlier.sequence,
         seen.in_flight ? "is in flight"
         : has_failed   ? "has failed"
                        : "is untried");
    return;
  }
}

bool Checks::store(const Record& record) {
  if (std::exchange(seen_.of(record).stored, true)) return false;
  if (!seen_.setup.keeps_order_of(record)) {
    check_last_state(record);
    return true;
  }
  const std::set<Sequence>& pending = seen_.lane_of(record).pending;
  const Sequence last_stored = seen_.lane_of(record).last_stored;
  seen_.lane_of(record).last_stored = std::max(last_stored, record.sequence);
  bool passes = false;
  for (auto earlier = pending.begin(); earlier != pending.end() && *earlier < record.sequence; ++earlier) {
    const RecordHistory& seen = seen_.records.at(*earlier);
    if (seen.stored) continue;
    // The first successor goes alone. Once it is stored, the others may share a request.
    passes = passes || !seen_.setup.joins_subjects || last_stored < *earlier;
    if (seen.rejections >= 2) continue;
    fail(Rule::d5, "with keep_order, #{} arrives before #{}", record.sequence, *earlier);
    return true;
  }
  const auto later = pending.upper_bound(record.sequence);
  if (passes && later != pending.end() && seen_.records.at(*later).in_flight)
    fail(Rule::d5, "with keep_order, #{} and #{} pass a rejected record together", record.sequence, *later);
  return true;
}

void Checks::leave_flight(const Record& record) {
  seen_.of(record).in_flight = seen_.of(record).is_being_refused = false;
  --world_.in_flight.at(seen_.index).records;
  world_.in_flight.at(seen_.index).bytes -= record.bytes;
}

void Checks::ended(const Transfer& transfer, const std::optional<Outcome>& outcome) {
  const Record& record = *transfer.record;
  const Nanoseconds now = world_.now();
  RecordHistory& seen = seen_.of(record);
  world_.journal.note(now, seen_.setup.name, "  #{} {} after {:.0f} B", record.sequence, outcome_text(outcome),
                      transfer.sent);
  leave_flight(record);
  if (record.urgent()) judge_urgent();
  if (record.urgent() || !outcome) urgent_.reset(now);
  if (is_accepted(outcome)) {
    if (seen.suspect || seen_.lane_of(record).is_suspect()) suspect_.reset(now);
    for (Stopwatch* watch : {&one_bad_, &blameless_, &silent_}) watch->reset(now);
    if (seen_.failing_totally) stuck_.reset(now);  // the outage had its alert
    seen_.note_accepted(record);
    outage_ = {};
    return;
  }
  if (!transfer.connected && transfer.place == 0) check_failed_connection();
  const int failures = seen.debt.failures;
  seen_.note_failure(transfer, outcome);
  if (seen.debt.failures > failures && !kick_pending_) check_retry_share(transfer);
  if (world_.budget() != nullptr) suspect_.reset(now);  // it may have used up the share for retries
  const Fault* fault = transfer.fault;
  if (transfer.cut || (fault != nullptr && fault->is_total())) total_failure();
  if (outcome && outcome->kind != OutcomeKind::hold_target) seen_.unanswered = false;
  const bool refuses_all = fault != nullptr && fault->is_total() && outcome && outcome->kind != OutcomeKind::rejected;
  if (!refuses_all) outage_ = {};
  if (refuses_all && outage_.refused.size() < 2) outage_.refused.insert(record.sequence);
}

void Checks::total_failure() {
  seen_.note_total_failure();
  for (Stopwatch* watch : {&urgent_, &one_bad_, &blameless_, &suspect_}) watch->reset(world_.now());
  active_at_ = world_.now();
}

void Checks::call_ended() {
  active_at_ = world_.now();
  if (!outage_.refused.empty()) ++outage_.failed_calls;
  if (!outage_.evident_since && outage_.failed_calls >= kCallsAsEvidence && outage_.refused.size() >= 2)
    outage_.evident_since = world_.now();
  observe();
}

void Checks::check_memory() {
  const Amount live = live_payloads(seen_.index);
  if (live.records > 2 * seen_.setup.window + kSpareRecords ||
      live.bytes > 2 * (seen_.setup.window_bytes + largest_record_))
    fail(Rule::d8, "{} payloads with {} B are in memory", live.records, live.bytes);
}

void Checks::step_ended(Nanoseconds sleep, const ForwarderStatus& status) {
  observe();
  judge_waits();
  if (sleep > 0s) judge_status();  // otherwise nobody can see this status
  check_memory();
  if (status.window.records > 2 * seen_.setup.window + kSpareRecords + kRememberedFailures)
    fail(Rule::d8, "the window holds {} records", status.window.records);
  const bool for_rate =
      world_.scenario.rate() && status.link.wait == LinkWait::none && !seen_.held && (waits_for_rate() || sleep < 1s);
  if (const Amount live = live_payloads(seen_.index); live.records > 0 && sleep > 0s && !for_rate)
    fail(Rule::d8, "{} payloads with {} B stay in memory while it waits", live.records, live.bytes);
}

}  // namespace holdfast::sim
