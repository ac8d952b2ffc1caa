#include "forwarder/delivery/waiting_report.h"

#include <algorithm>
#include <functional>
#include <tuple>

namespace holdfast {
namespace {

// A record is stuck after so many strikes, or if it must wait so long, or has been passed by others for so long.
constexpr std::uint32_t kStuckStrikes = 3;
// After so many attempts, one strike less is enough. D14 brings retries forward, which delays the later ones.
constexpr std::uint32_t kManyAttempts = 6;
constexpr Nanoseconds kStuckWait = std::chrono::minutes(1);

// Partly delivered records join their lane in any order, so Lane::skipped misses some.
std::uint64_t records_of_lane(const Lane& lane) {
  return std::max(lane.skipped(), lane.partly_delivered().size());
}

template <typename Causes>
auto* same_cause(Causes& causes, const WaitCause& cause) {
  const auto found = std::ranges::find_if(causes, [&](const WaitCause& one) { return one.is_same(cause); });
  return found == causes.end() ? nullptr : &*found;
}

// Calls `count` with the entry of each cause in the list. An entry has the latest detail.
template <typename Count>
void tally(WaitCauses& list, const WaitCauses& causes, Count count) {
  for (const WaitCause& cause : causes) {
    WaitCause* entry = same_cause(list, cause);
    if (entry == nullptr) entry = &list.emplace_back(cause);
    if (cause.seen_at >= entry->seen_at)
      std::tie(entry->detail, entry->response, entry->seen_at) = std::tie(cause.detail, cause.response, cause.seen_at);
    entry->partly_delivered = entry->partly_delivered && cause.partly_delivered;
    count(*entry);
  }
}

// Adds the failure of the whole target, and puts the causes in order.
void complete_causes(WindowStatus& status, const Blame& blame, const WaitCauses& of_target) {
  WaitCauses& causes = status.causes;
  if (blame.is_down()) {
    const bool is_explained = std::ranges::count(of_target, std::string_view(blame.code()), &WaitCause::code) > 0;
    tally(causes, is_explained ? of_target : WaitCauses{{blame.code()}}, [](WaitCause& one) { one.holds_all = true; });
    // Nothing is known about a gateway's targets while it is out of reach. Single records share in an outage.
    const bool hears_hub = is_explained && of_target.front().relayed;
    std::erase_if(causes, [&](const WaitCause& one) {
      return !one.holds_all && (one.relayed ? !hears_hub : one.lanes == 0 && is_outage(one.code));
    });
  } else if (status.standing == StandingKind::doubted && status.lanes_held == 0) {
    const auto has_same_records = [&](const WaitCause& one) {
      return one.first_failed == causes.front().first_failed && one.records == causes.front().records;
    };
    const bool all_alike = std::ranges::all_of(causes, has_same_records);
    for (WaitCause& one : causes) one.holds_all = all_alike;
  }
  std::ranges::sort(causes, {}, [](const WaitCause& one) {
    return std::tuple(!one.holds_all, is_outage(one.code), std::string_view(one.hub_target),
                      std::string_view(one.code));
  });
  if (status.lanes_held + status.apart > 0) status.code = "refused";
  if (status.standing != StandingKind::good) status.code = blame.code();
  if (!causes.empty()) status.code = causes.front().code;
}

// An outage at the hub may have ended unnoticed, but a fault there still needs a person.
void keep_hub_faults(WindowStatus& window, const WaitCauses& before) {
  WaitCauses& causes = window.causes;
  if (causes.empty() || window.standing == StandingKind::good || std::ranges::any_of(causes, &WaitCause::relayed))
    return;
  for (const WaitCause& earlier : before) {
    if (!earlier.relayed || is_outage(earlier.code)) continue;
    WaitCause& kept = causes.emplace_back(earlier);
    kept.is_last_known = true;
    kept.holds_all = false;
    kept.stuck = 0;
    kept.first_failed = WaitCause().first_failed;
  }
}

bool has_urgent_record(Backlog& backlog) {
  const auto urgent = [](const auto& entry) { return is_urgent(entry.second.record); };
  return backlog.over_budget(true).largest > 0 || std::ranges::any_of(backlog.ready(), urgent) ||
         std::ranges::any_of(backlog.parked(), urgent);
}

}  // namespace

// A lane that has only failed together with the whole target is not reported by itself.
WindowStatus describe_window(Backlog& backlog, const Blame& blame, const Scheduler& scheduler, const LinkGate& link,
                             const WaitCauses& of_target, Nanoseconds now) {
  WindowStatus status;
  status.standing = blame.standing();
  status.failed_flights = blame.failed_batches();
  status.records = backlog.ready().size();
  status.bytes = backlog.window_bytes();
  status.apart = backlog.untracked();
  const auto count_lane = [](const Lane& lane, WaitCause& cause) {
    cause.records += records_of_lane(lane);
    if (!lane.is_proven()) return;
    ++cause.lanes;
    if (lane.is_blocked()) ++cause.subjects_blocked;
  };
  for (const auto& [name, lane] : backlog.lanes()) {
    if (lane.causes()) tally(status.causes, *lane.causes(), std::bind_front(count_lane, std::cref(lane)));
    if (!lane.is_proven()) continue;
    ++status.lanes_held;
    status.lane_records += records_of_lane(lane);
    if (lane.is_blocked()) ++status.subjects_blocked;
  }
  for (const DormantLanes::Total& total : backlog.dormant().totals()) {
    tally(status.causes, *total.causes, [&](WaitCause& cause) {
      cause.records += total.records;
      cause.lanes += total.lanes;
      cause.subjects_blocked += total.blocked;
    });
    status.lanes_held += total.lanes;
    status.lane_records += total.records;
    status.subjects_blocked += total.blocked;
  }
  const std::optional<RetryShare> share = backlog.parked().empty() ? std::nullopt : link.retry_share();
  const auto count = [&](const TrackedRecord& pending) {
    const Failures& failures = pending.failures;
    const Lane* lane = backlog.lane_of(pending.record);
    const bool in_lane = lane != nullptr && lane->is_proven(), is_rejected = failures.rejections > 0;
    const bool is_counted = lane != nullptr && (pending.was_skipped || lane->partial());
    if (in_lane && !is_counted) ++status.lane_records;
    if (!in_lane) ++(is_rejected ? status.apart : status.refused);

    const bool has_share = scheduler.fits_retry_share(pending, share);
    const Nanoseconds next = scheduler.own_wait(pending);
    const bool is_passed = blame.accepted() > failures.accepted_at_first && now - failures.first_at > kStuckWait;
    // The others may have gone to another target of the gateway. The wait is then reported, but no record is blamed.
    const bool lacks_evidence = failures.of_one_route && blame.accepted_beside(pending) <= failures.accepted_at_first;
    const std::uint32_t strikes = lacks_evidence ? failures.attempts - 1 : failures.strikes;
    const bool is_struck = strikes >= (failures.attempts >= kManyAttempts ? kStuckStrikes - 1 : kStuckStrikes);
    const bool keeps_failing = (!in_lane || pending.blocks) && (is_struck || is_passed);
    const bool is_stuck = !has_share || next - failures.last_at > kStuckWait || keeps_failing;
    const auto count_record = [&](WaitCause& cause) {
      if (!is_counted) ++cause.records;
      if (is_stuck) ++cause.stuck;
      cause.first_failed = std::min(cause.first_failed, pending.record.sequence);
    };
    // Few records of a held lane are tried again, so the lane's cause is the more recent.
    const bool by_lane = lane != nullptr && lane->causes() && !is_rejected;
    if (const SharedCauses& causes = by_lane ? lane->causes() : failures.causes) {
      tally(status.causes, *causes, count_record);
    } else if (!blame.is_down() && (status.standing == StandingKind::good || is_stuck)) {
      tally(status.causes, {{failures.code}}, count_record);
    }
    if (!is_stuck) return;
    ++status.stuck;
    const auto wasted = static_cast<std::uint64_t>(std::max<std::int64_t>(failures.wasted, 0));
    if (lacks_evidence || (status.costliest && status.costliest->wasted_bytes >= wasted)) return;
    status.costliest = {pending.record.id(),
                        failures.code,
                        pending.record.bytes,
                        failures.attempts,
                        wasted,
                        has_share ? std::optional(next) : std::nullopt,
                        failures.strikes > 0 || failures.accepted_at_last > failures.accepted_at_first,
                        backlog.file_of_piece(pending.record.sequence)};
  };
  for (const auto& [place, pending] : backlog.parked()) {
    if (!pending.is_untried()) count(pending);
  }
  // A retry that is under way has not succeeded yet.
  status.records += backlog.in_flight().size();
  if (backlog.batch_has_retries()) {
    for (const auto& [place, pending] : backlog.in_flight()) {
      if (pending.is_untried()) continue;
      --status.records;
      count(pending);
    }
  }
  status.records += status.refused;
  status.stuck += backlog.untracked();
  complete_causes(status, blame, of_target);
  return status;
}

void continue_causes(WindowStatus& window, const WindowStatus& before, const WindowStatus& before_reload,
                     Nanoseconds now) {
  for (WaitCause& cause : window.causes) {
    const WaitCause* earlier = same_cause(before.causes, cause);
    cause.since = earlier != nullptr ? earlier->since : now;
    earlier = same_cause(before_reload.causes, cause);
    if (earlier == nullptr || earlier->since != cause.since || cause.first_failed > earlier->first_failed) continue;
    if (cause.stuck == 0 && earlier->stuck > 0) {
      cause.stuck = static_cast<std::size_t>(std::min<std::uint64_t>(earlier->stuck, cause.records));
      window.stuck += cause.stuck;
      if (!window.costliest) window.costliest = before_reload.costliest;
    }
    if (cause.lanes == 0 && earlier->lanes > 0) {
      cause.holds_all = window.standing == StandingKind::cut_off && cause.holds_all;
      cause.lanes = earlier->lanes;
      cause.subjects_blocked = earlier->subjects_blocked;
      window.lanes_held += cause.lanes;
    }
  }
  keep_hub_faults(window, before.causes);
}

LinkStatus describe_link(Backlog& backlog, const LinkGate& link, const Plan& plan, Nanoseconds now) {
  LinkStatus status = link.status();
  if (plan.reason == LinkWait::clock) {
    status.wait = plan.reason;
    status.waits_for = std::max(backlog.times().waits_until().value_or(now) - now, Nanoseconds(0));
  }
  if (plan.reason == LinkWait::hub_clock) status.wait = plan.reason;
  if (plan.reason == LinkWait::gathering) {
    status.wait = plan.reason;
    status.waits_for = plan.gathered_at - now;
  }
  status.urgent_waits = !link.is_open() && has_urgent_record(backlog);
  if (!link.is_metered()) return status;
  std::size_t largest = 0;
  const auto note = [&](std::size_t bytes, bool urgent) {
    const BudgetFit fit = bytes == 0 ? BudgetFit::fits : link.fit(bytes, urgent);
    if (fit != BudgetFit::fits) largest = std::max(largest, bytes);
    if (fit != BudgetFit::fits && urgent) status.urgent_waits = true;
    status.record_exceeds_budget = status.record_exceeds_budget || fit == BudgetFit::never;
  };
  for (const bool urgent : {false, true}) note(backlog.over_budget(urgent).largest, urgent);
  for (const auto& [place, pending] : backlog.parked()) note(pending.record.bytes, is_urgent(pending.record));
  if (largest > 0) status.needed_bytes = static_cast<std::uint64_t>(link.needed(largest) + kConnectionBytes);
  status.needed_for_part = largest > 0 && link.goes_in_parts(largest);
  status.wait = plan.reason;
  if (plan.reason == LinkWait::budget && !status.record_exceeds_budget) status.waits_for = link.access().changes_in;
  return status;
}

}  // namespace holdfast
