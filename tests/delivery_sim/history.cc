#include "tests/delivery_sim/history.h"

#include <algorithm>

namespace holdfast::sim {
namespace {

constexpr int kSurveyedPerSubject = 8;      // bounds the simulator's time; looking at fewer only finds less
constexpr double kCostMargin = 1.25;        // the uplink's estimate moves while it learns
constexpr double kMostUnrefunded = 256e3;   // bytes
constexpr double kLeastPartCost = 32e3;     // with a margin for the uplink's estimate
constexpr double kWastedBudgetShare = 0.5;  // beyond this, a budget was not "spent on deliveries"

void keep_older(const Record*& kept, const Record& record) {
  if (kept == nullptr || record.sequence < kept->sequence) kept = &record;
}

}  // namespace

History::History(World& shared, std::size_t target)
    : world(shared),
      index(target),
      setup(shared.scenario.targets.at(target)),
      records(shared.scenario.records.size() + 1) {}

void History::add(const Record& record) {
  of(record).new_alarm = record.urgent() && lane_of(record).pending.empty() && world.now() - urgent_pending_at > 1min;
  lane_of(record).pending.insert(record.sequence);
  lane_of(record).newest = record.sequence;
}

void History::remove(const Record& record) {
  LaneHistory& lane = lane_of(record);
  if (lane.pending.erase(record.sequence) == 0) return;
  if (record.urgent()) urgent_pending_at = world.now();
  if (!of(record).suspect) return;
  --lane.suspects;
  lane.last_troubled = world.now();
}

void History::note_accepted(const Record& record) {
  remove(record);
  LaneHistory& lane = lane_of(record);
  if (std::exchange(lane.failures, 0) > 0) lane.last_troubled = world.now();
  lane.is_held = false;
  ++accepted;
  failing = failing_totally = unanswered = failure_reached_target = false;
}

void History::note_total_failure() {
  failing = failing_totally = unanswered = true;
  failed_at = world.now();
}

void History::note_part(const Transfer& part) {
  RecordHistory& seen = of(*part.record);
  seen.in_cache += part.granted;
  if (seen.rejections == 0) seen.debt = {};
  unanswered = false;
}

void History::note_failure(const Transfer& transfer, const std::optional<Outcome>& outcome) {
  const Record& record = *transfer.record;
  RecordHistory& seen = of(record);
  failing = true;
  failed_at = world.now();
  if (!transfer.connected) return;
  seen.had_no_response = seen.had_no_response || !outcome;
  if (outcome || transfer.sent > 0) {
    seen.seems_bad = seen.seems_bad || (seen.accepted_at_failure && accepted > *seen.accepted_at_failure);
    seen.accepted_at_failure = accepted;
    lane_of(record).failed_at = world.now();
    just_failed.insert(record.subject);
  }
  failure_reached_target = true;
  world.period.wasted += transfer.sent + transfer.response;
  if (outcome && outcome->retry_after) {
    seen.debt.asked_until = world.now() + std::min<Nanoseconds>(*outcome->retry_after, 1h);
    seen.asked_until = seen.debt.asked_until;
    asked_until = std::max(asked_until, seen.debt.asked_until);
  }
  if (outcome && outcome->kind == OutcomeKind::rejected) {
    if (++seen.rejections == 1) seen.accepted_before_rejection = accepted;
    seen.rejection_proven = accepted > seen.accepted_before_rejection;
  }
  const bool refused = outcome && outcome->kind != OutcomeKind::hold_target;
  // A small record that was merely in a batch when the connection failed is not charged.
  if (refused || (transfer.sent > 0 && (record.large() || (call_is_test && call_size == 1)))) {
    ++seen.debt.failures;
    // Among other records' traffic, a socket's counters do not show whose response it was.
    seen.debt.wasted += transfer.sent;
    if (world.budget() != nullptr && call_size == 1) {
      failed_alone = &record;
      sole_response = transfer.response;
      seen.debt.wasted += sole_response;
    }
    seen.debt.failed_at = world.now();
  }
  // An HTTP target reports "no_answer" for each request that a cut has hit.
  const bool blamed = refused || record.large() || transfer.fault != nullptr ||
                      (first_batch == 1 && transfer.place == 0) || (setup.sends_requests() && transfer.sent > 0);
  if (!blamed) return;
  LaneHistory& lane = lane_of(record);
  if (!is_pending(record)) {  // it has expired in flight, but its failure still counts against its lane
    ++lane.failures;
    return;
  }
  if (outcome && outcome->kind == OutcomeKind::hold_lane) {
    lane.failures += 2;
    lane.is_held = true;
  }
  if (std::exchange(seen.suspect, true)) return;
  ++lane.suspects;
  ++lane.failures;
}

void History::forget_debts() {
  for (RecordHistory& record : records) record.debt = {};
  world.begin_period();
}

double History::cost(const Record& record) const {
  return std::max(wire_size(setup, record), static_cast<double>(uplink->estimate(record.bytes, 1)));
}

bool History::fits_budget(const Record& record) const {
  const UplinkStatus& status = world.uplink;
  if (status.needs_clock && !record.urgent()) return false;  // the allowance is too small to promise anything
  if (!status.budget) return true;
  double needed = cost(record);
  if (setup.goes_in_parts(record.bytes))
    needed = std::min(needed, kLeastPartCost + kKeptFromTransfers * static_cast<double>(status.budget->bytes));
  needed += 2 * kConnectionBytes;
  for (const Fault& fault : world.scenario.faults) needed += fault.response_bytes;  // it may expect one more
  for (const Amount& amount : world.in_flight) {
    if (amount.records > 0) needed += static_cast<double>(uplink->estimate(amount.bytes, amount.records));
  }
  // What the other target has paid in advance is refunded up to a second after its confirmation.
  if (world.scenario.targets.size() > 1) needed += std::min(world.link.full_speed(), kMostUnrefunded);
  const double reserve = record.urgent() ? 0 : static_cast<double>(status.budget->reserve);
  return needed * kCostMargin + reserve <= static_cast<double>(status.budget->left);
}

bool History::is_usable_for(const Record& record) const {
  const UplinkState state = world.uplink.state;
  return (state == UplinkState::open || (state == UplinkState::urgent_only && record.urgent())) && fits_budget(record);
}

bool History::is_excused(const Record& record) const {
  const UplinkStatus& status = world.uplink;
  const Budget* budget = world.budget();
  if (budget != nullptr && !record.urgent() &&
      world.now() < std::max(record.at, world.clock_changed_at) + budget->gather)
    return true;
  if (status.reason == UplinkReason::link_down) return !fits_budget(record);
  const bool wasted =
      budget != nullptr && world.period.wasted > kWastedBudgetShare * static_cast<double>(budget->bytes);
  // "budget_spent" does not say whether the hours are over too.
  if (wasted && status.reason == UplinkReason::budget_spent && world.scenario.hours.empty()) return false;
  return !is_usable_for(record);
}

Survey History::survey() {
  Survey found;
  if (!running || held) return found;
  const std::vector<const Fault*>& faults = world.link.faults();
  const auto is_bad = [&](const Record& record) {
    return std::ranges::any_of(faults, [&](const Fault* fault) {
      return !fault->is_total() && fault->target == index && fault->hits(record);
    });
  };
  for (const LaneHistory& lane : lanes) {
    if (lane.pending.empty()) continue;
    int left = setup.keeps_order_of(world.scenario.record(*lane.pending.begin())) ? 1 : kSurveyedPerSubject;
    for (auto next = lane.pending.begin(); next != lane.pending.end() && left > 0; ++next, --left) {
      const Record& record = world.scenario.record(*next);
      const bool suspect = of(record).suspect;
      if (!is_excused(record)) {
        keep_older(found.unexcused, record);
        if (suspect) keep_older(found.unexcused_suspect, record);
      }
      if (is_bad(record)) continue;
      if (!is_usable_for(record)) {
        if (record.large()) continue;
        break;
      }
      if (suspect || lane.is_suspect()) {
        keep_older(found.suspect, record);
        continue;
      }
      keep_older(found.blameless, record);
      if (!record.large()) keep_older(found.blameless_small, record);
      if (record.urgent()) keep_older(found.blameless_urgent, record);
      break;
    }
  }
  for (const Fault* fault : faults) {
    if (fault->is_total() || fault->target != index) continue;
    if (fault->scope == Scope::large_records) found.bad += static_cast<int>(lanes[kPhotos].pending.size());
    if (fault->scope == Scope::lane && !lanes.at(fault->subject).pending.empty()) ++found.bad;
    if (fault->scope == Scope::record && is_pending(world.scenario.record(fault->sequence))) ++found.bad;
  }
  return found;
}

}  // namespace holdfast::sim
