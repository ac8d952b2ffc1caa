#include "forwarder/delivery/waiting_report.h"

#include <algorithm>

namespace holdfast {
namespace {

// A record is stuck after so many strikes, or if it must wait so long, or has been passed by others for so long.
constexpr std::uint32_t kStuckStrikes = 3;
constexpr Nanoseconds kStuckWait = std::chrono::minutes(1);

}  // namespace

// A lane that has only failed together with the whole target is not reported by itself.
WindowStatus describe_window(Backlog& backlog, const Blame& blame, const Scheduler& scheduler, const LinkGate& link,
                             Nanoseconds now) {
  WindowStatus status;
  status.standing = blame.standing();
  status.failed_flights = blame.failed_batches();
  status.records = backlog.ready().size();
  status.bytes = backlog.window_bytes();
  status.apart = backlog.untracked();
  for (const auto& [name, lane] : backlog.lanes()) {
    if (!lane.is_proven) continue;
    ++status.lanes_held;
    status.lane_records += lane.skipped;
    if (lane.is_blocked) ++status.subjects_blocked;
  }
  const std::optional<RetryShare> share = backlog.parked().empty() ? std::nullopt : link.retry_share();
  Nanoseconds latest = Nanoseconds::min();
  const auto count = [&](const TrackedRecord& pending) {
    const Failures& failures = pending.failures;
    const Lane* lane = backlog.lane_of(pending.record);
    const bool in_lane = lane != nullptr && lane->is_proven, is_rejected = failures.rejections > 0;
    if (in_lane && !pending.was_skipped) ++status.lane_records;
    if (!in_lane) ++(is_rejected ? status.apart : status.refused);
    if (failures.last_at >= latest) status.code = failures.code;
    latest = std::max(latest, failures.last_at);

    const bool has_share = scheduler.fits_retry_share(pending, share);
    const Nanoseconds next = scheduler.own_wait(pending);
    const bool is_passed = blame.accepted() > failures.accepted_at_first && now - failures.first_at > kStuckWait;
    const bool keeps_failing = (!in_lane || pending.blocks) && (failures.strikes >= kStuckStrikes || is_passed);
    if (has_share && next - failures.last_at <= kStuckWait && !keeps_failing) return;
    ++status.stuck;
    const auto wasted = static_cast<std::uint64_t>(std::max<std::int64_t>(failures.wasted, 0));
    if (status.costliest && status.costliest->wasted_bytes >= wasted) return;
    status.costliest = {pending.record.id,
                        failures.code,
                        pending.record.bytes,
                        failures.attempts,
                        wasted,
                        has_share ? std::optional(next) : std::nullopt,
                        failures.strikes > 0 || failures.accepted_at_last > failures.accepted_at_first};
  };
  for (const auto& [place, pending] : backlog.parked()) {
    if (!pending.is_untried()) count(pending);
  }
  // A retry that is under way has not succeeded yet.
  for (const auto& [place, pending] : backlog.in_flight()) {
    if (pending.is_untried()) ++status.records;
    if (!pending.is_untried()) count(pending);
  }
  status.records += status.refused;
  status.stuck += backlog.untracked();
  if (*status.code == '\0' && status.lanes_held + status.apart > 0) status.code = "refused";
  if (status.standing != StandingKind::good) status.code = blame.code();
  return status;
}

LinkStatus describe_link(Backlog& backlog, const LinkGate& link, const Plan& plan, Nanoseconds now) {
  LinkStatus status = link.status();
  if (plan.reason == LinkWait::clock) {
    status.wait = plan.reason;
    status.waits_for = std::max(backlog.times().waits_until().value_or(now) - now, Nanoseconds(0));
  }
  if (!link.is_metered()) return status;
  std::size_t largest = 0;
  const auto note = [&](std::size_t bytes, bool urgent) {
    const BudgetFit fit = bytes == 0 ? BudgetFit::fits : link.fit(bytes, urgent);
    if (fit != BudgetFit::fits) largest = std::max(largest, bytes);
    status.record_exceeds_budget = status.record_exceeds_budget || fit == BudgetFit::never;
  };
  for (const bool urgent : {false, true}) note(backlog.over_budget(urgent).largest, urgent);
  for (const auto& [place, pending] : backlog.parked()) note(pending.record.bytes, is_urgent(pending.record));
  if (largest > 0) status.needed_bytes = static_cast<std::uint64_t>(link.needed(largest) + kConnectionBytes);
  status.needed_for_part = largest > 0 && link.goes_in_parts(largest);
  status.wait = plan.reason;
  if (plan.reason == LinkWait::gathering) status.waits_for = plan.until - now;
  if (plan.reason == LinkWait::budget && !status.record_exceeds_budget) status.waits_for = link.access().changes_in;
  return status;
}

}  // namespace holdfast
