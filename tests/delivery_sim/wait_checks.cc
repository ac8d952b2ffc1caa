// How long a record may wait: D1, D2, D3, D6 and D7. Each bound has a stopwatch, which pauses while the target is busy
// and starts again after a failure that excuses the wait.

#include <algorithm>

#include "tests/delivery_sim/checks.h"

namespace holdfast::sim {
namespace {

constexpr Nanoseconds kUrgentWithin = 15s, kDelayByOthers = 60s, kAlertWithin = 2min;
constexpr Nanoseconds kFreeBackoff = 60s, kMeteredBackoff = 1h, kUrgentBackoff = 5min, kLongestRecordWait = 1h;
// Forwarders and targets poll once a second, and a rate is handed out in turns.
constexpr Nanoseconds kPollingSlack = 3s;
// D1 asks only for progress, so its bounds are loose.
constexpr Nanoseconds kProgressSlack = 5min;
// D2. The limit on data in flight follows the link's speed with this delay.
constexpr Nanoseconds kSpeedMemory = 15s;
// D2. A record that was sent so soon after the urgent one arrived counts as being ahead of it.
constexpr Nanoseconds kNoticedWithin = 1s;
// D6. A small record needs less than this, even on the slowest link.
constexpr Nanoseconds kTimeToDeliver = 60s;
// D7. Saves the simulator's time.
constexpr Nanoseconds kReadAlertsEvery = 20s;

}  // namespace

bool Checks::is_metered() const {
  return world_.budget() != nullptr || (world_.scenario.loses_clock && !world_.scenario.hours.empty());
}

// The other target pays for a record before it sends it.
bool Checks::waits_for_rate() const {
  if (!world_.scenario.rate() || world_.link.flow(seen_.index).uses_link) return false;
  return world_.link.rate_used_until() > world_.now() || world_.in_flight.at(1 - seen_.index).records > 0;
}

void Checks::restart_watches() {
  for (Stopwatch* watch : {&urgent_, &allowance_, &one_bad_, &blameless_, &suspect_, &silent_, &stuck_, &quiet_})
    watch->reset(world_.now());
}

void Checks::observe() {
  const Nanoseconds now = world_.now();
  const Survey before = std::exchange(survey_, seen_.survey());
  const bool busy = world_.link.flow(seen_.index).is_moving() || waits_for_rate();
  const int percent = busy ? 0 : 100;
  const bool healthy = world_.link.total_fault(seen_.index) == nullptr && now > seen_.asked_until;
  const bool one_bad = !is_metered() && survey_.bad <= (seen_.failing_totally ? 0 : 1);
  one_bad_.set(now, healthy && one_bad && survey_.blameless != nullptr, percent);
  // The bounds of D1 shrink with the number of bad records.
  const bool same_bound = healthy && survey_.bad >= before.bad;
  blameless_.set(now, same_bound && survey_.blameless != nullptr, percent);
  suspect_.set(now, same_bound && survey_.suspect != nullptr, percent);
  silent_.set(now, survey_.unexcused != nullptr, percent);
  // A link that is down is reported, which `silent_` checks.
  const bool was_down = std::exchange(link_was_down_, world_.uplink.reason == UplinkReason::link_down);
  if (was_down) stuck_.reset(now);
  if (was_down && !link_was_down_) silent_.reset(now);
  if (survey_.unexcused_suspect != before.unexcused_suspect) stuck_.reset(now);
  stuck_.set(now, survey_.unexcused_suspect != nullptr, percent);
  if (survey_.blameless_urgent != before.blameless_urgent) urgent_.reset(now);
  watch_urgent(healthy);
  watch_deadlines(before, healthy && !busy && !seen_.failing);
  // An uplink that returns may end the backoff.
  if (world_.uplink.state == UplinkState::closed) outage_ = {};
}

void Checks::watch_urgent(bool healthy) {
  const Nanoseconds now = world_.now();
  const bool by_priority = seen_.setup.order == Drain::priority;
  const LaneHistory& alarms = seen_.lanes[kAlarms];
  const bool on_allowance = world_.uplink.reason == UplinkReason::clock_untrusted && seen_.running;
  // Failed alarms may have used up the allowance themselves.
  const bool waits = !alarms.pending.empty() && !alarms.was_troubled_since(0s);
  allowance_.set(now, by_priority && on_allowance && waits && world_.uplink.state == UplinkState::closed, 100);

  const Record* urgent = survey_.blameless_urgent;
  if (urgent == nullptr || !healthy || !by_priority) return urgent_.set(now, false, 0);
  const bool is_new = seen_.of(*urgent).new_alarm && urgent->at > std::max(seen_.failed_at, seen_.asked_until);
  const bool is_due = !seen_.failing || is_new;
  if (std::exchange(urgent_is_due_, is_due) != is_due) urgent_.reset(now);
  const Flow& flow = world_.link.flow(seen_.index);
  if (!flow.sending.empty() && flow.sending.front().offered_at < world_.disturbed_at + kSpeedMemory) urgent_.reset(now);
  if (now < world_.disturbed_at + kSpeedMemory) urgent_.reset(now);
  if (urgent_.read(now) == 0s) {
    // A request that hangs is ahead too.
    const bool hangs = world_.in_flight.at(seen_.index).records > flow.sending.size() + flow.awaiting;
    record_ahead_ = hangs ? kResponseTimeout : 0s;
    for (const Transfer& transfer : flow.sending) allow_for(transfer);
  }
  const bool shares_link = flow.uses_link && world_.link.other_flow(seen_.index).uses_link;
  urgent_.set(now, true, flow.connecting || waits_for_rate() ? 0 : shares_link ? 50 : 100);
}

void Checks::allow_for(const Transfer& transfer) {
  if (urgent_.read(world_.now()) > kNoticedWithin || transfer.record->urgent()) return;
  const Fault* fault = world_.link.fault_for(seen_.index, *transfer.record);
  const Nanoseconds hangs = fault != nullptr && fault->effect == Effect::hangs ? kResponseTimeout : 0s;
  record_ahead_ =
      std::max(record_ahead_, from_seconds((transfer.wire - transfer.sent) / world_.link.full_speed()) + hangs);
}

void Checks::watch_deadlines(const Survey& before, bool quiet) {
  const Nanoseconds now = world_.now();
  const Record* missed = before.blameless_small;
  const bool hours_end = was_within_hours_ && world_.uplink.reason == UplinkReason::outside_hours;
  if (hours_end && missed != nullptr && world_.budget() != nullptr && seen_.is_pending(*missed) &&
      missed->at > world_.clock_changed_at && std::min(quiet_.read(now), now - missed->at) > kTimeToDeliver)
    fail(Rule::d6, "#{} misses the end of the hours on an idle link", missed->sequence);
  was_within_hours_ = world_.uplink.state == UplinkState::open && world_.uplink.reason == UplinkReason::scheduled;
  quiet_.set(now, quiet && survey_.blameless_small != nullptr, 100);
}

void Checks::expired(const Record& record) {
  const Nanoseconds now = world_.now();
  const LaneHistory& lane = seen_.lane_of(record);
  if (quiet_.read(now) > kTimeToDeliver && world_.budget() != nullptr && seen_.is_pending(record) &&
      !lane.was_troubled_since(record.at) && record.at > world_.clock_changed_at && seen_.is_usable_for(record))
    fail(Rule::d6, "#{} expires after {} s on an idle link", record.sequence, record.expire_after / 1s);
  seen_.remove(record);
}

void Checks::judge_urgent() {
  const Nanoseconds now = world_.now();
  if (allowance_.read(now) > UplinkAccount::kAllowanceEvery + kProgressSlack)
    fail(Rule::d2, "an urgent record waits beyond the next allowance");
  const Record* urgent = survey_.blameless_urgent;
  if (urgent == nullptr) return;
  const Scenario& scenario = world_.scenario;
  const double requests = seen_.setup.parallel ? kParallelRequests : 1;
  const Nanoseconds own = from_seconds(requests * wire_size(seen_.setup, *urgent) / world_.link.full_speed());
  // One response for the record ahead, and one for itself.
  Nanoseconds limit = kUrgentWithin + own + record_ahead_ + 2 * (scenario.round_trip + scenario.queue_delay);
  if (!urgent_is_due_) limit += is_metered() ? kUrgentBackoff : kFreeBackoff;
  if (urgent_.read(now) > limit)
    fail(Rule::d2, "urgent #{} has waited {:.1f} s, of {:.1f} s allowed", urgent->sequence,
         to_seconds(urgent_.read(now)), to_seconds(limit));
}

void Checks::judge_progress() {
  const Nanoseconds now = world_.now();
  const Budget* budget = world_.budget();
  // Each bad record may be tried as the test, twice, before a good one is.
  const Nanoseconds until_tested = (2 * survey_.bad + 1) * (is_metered() ? kMeteredBackoff : kFreeBackoff) +
                                   (budget != nullptr ? budget->gather : 0s) + kProgressSlack;
  if (const Record* record = survey_.blameless) {
    if (one_bad_.read(now) > kDelayByOthers + kPollingSlack)
      fail(Rule::d3, "#{} has waited {} s on a free link with {} bad record or lane", record->sequence,
           one_bad_.read(now) / 1s, survey_.bad);
    if (blameless_.read(now) > until_tested)
      fail(Rule::d1, "#{} could be delivered, but nothing was for {} s", record->sequence, blameless_.read(now) / 1s);
  }
  if (const Record* record = survey_.suspect) {
    Nanoseconds limit = until_tested + (survey_.bad + 1) * kLongestRecordWait;
    // The share for retries may be spent, and a clock that was set back prolongs the period.
    if (budget != nullptr) limit += 2 * budget->period.longest() + from_seconds(seen_.of(*record).debt.wasted / 500);
    if (suspect_.read(now) > limit)
      fail(Rule::d1, "#{} could be delivered, but was not retried for {} s", record->sequence, suspect_.read(now) / 1s);
  }
}

void Checks::judge_status() {
  const Nanoseconds now = world_.now();
  const Nanoseconds waited = std::max(silent_.read(now), stuck_.read(now));
  if (waited <= kAlertWithin + kPollingSlack || now - alerts_read_at_ < kReadAlertsEvery) return;
  if (world_.link.flow(seen_.index).is_moving() || waits_for_rate()) return;
  if (world_.journal.violations.contains(Rule::d7)) return;
  alerts_read_at_ = now;
  const Record* record = waited == stuck_.read(now) ? survey_.unexcused_suspect : survey_.unexcused;
  if (alerts_().empty())
    fail(Rule::d7, "#{} has not moved for {} s, and there is no alert", record->sequence, waited / 1s);
}

void Checks::judge_waits() {
  judge_urgent();
  judge_progress();
}

}  // namespace holdfast::sim
