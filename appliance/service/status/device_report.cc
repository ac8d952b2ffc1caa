#include "appliance/service/status/device_report.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "appliance/service/status/assessment.h"
#include "appliance/service/status/loss_alerts.h"
#include "appliance/service/status/record_age.h"
#include "appliance/service/status/target_alerts.h"
#include "crypto/key_pair.h"
#include "forwarder/partial_report.h"

namespace holdfast {
namespace {

// Bundles without a report can postpone the heartbeat by a minute, and a window closes some seconds early.
constexpr Nanoseconds kHeartbeatSlack = std::chrono::minutes(5);
// For a restart, or a failed attempt and its retry.
constexpr Nanoseconds kContactGrace = std::chrono::hours(1);
// Connections that are still being made after a start are no alert.
constexpr Nanoseconds kStartupTime = std::chrono::seconds(30);
constexpr std::uint32_t kLargestLossDigest = 2047;  // a report has 11 bits for it
constexpr std::uint64_t kLeastBudgetMargin = std::uint64_t{64} << 10;

// A device cannot report that its budget is spent, so it must announce the silence while it can still send.
bool budget_may_run_out(const ApplianceStatus& status, const UplinkStatus& uplink, const BudgetStatus& budget) {
  std::uint64_t needed = std::max(budget.bytes / 10, kLeastBudgetMargin);
  for (const TargetStatus& queue : status.spool.targets) {
    if (std::ranges::count(uplink.targets, queue.name) > 0) needed += queue.waiting_bytes;
  }
  return uplink.reason == UplinkReason::budget_spent || budget.left <= needed;
}

Nanoseconds next_contact_over(const ApplianceStatus& status, const UplinkStatus& uplink, const UplinkConfig& config) {
  Nanoseconds wait = kHeartbeatEvery + kHeartbeatSlack + (config.budget ? config.budget->gather : Nanoseconds(0));
  if (uplink.budget && budget_may_run_out(status, uplink, *uplink.budget))
    wait = std::max(wait, uplink.budget->renews_in + kHeartbeatSlack);
  // The hours apply again as soon as the clock is trusted, and they repeat weekly.
  if (uplink.needs_clock) return wait + std::chrono::weeks(1);
  constexpr double kLatestStart = 1;
  const Nanoseconds now = uplink.wall.value_or(status.wall.since_1970);
  const SchedulePhase phase = config.hours.at(now + wait, kLatestStart);
  return phase.open || !phase.until ? wait : *phase.until - now;
}

// A vehicle can leave the range of any of its uplinks, so the slowest one counts.
std::optional<std::chrono::seconds> next_contact(const ApplianceStatus& status, const TargetConfig& target,
                                                 std::span<const UplinkConfig> uplinks) {
  if (!target.traits().uses_network) return std::nullopt;
  std::optional<Nanoseconds> latest;
  if (target.uplinks.empty()) latest = kHeartbeatEvery + kHeartbeatSlack;
  for (const UplinkStatus& uplink : status.uplinks) {
    const auto config = std::ranges::find(uplinks, uplink.name, &UplinkConfig::name);
    if (config == uplinks.end() || std::ranges::count(target.uplinks, uplink.name) == 0) continue;
    if (uplink.reason == UplinkReason::operator_closed) continue;
    latest = std::max(latest.value_or(Nanoseconds(0)), next_contact_over(status, uplink, *config));
  }
  if (!latest) return std::nullopt;
  return std::chrono::ceil<std::chrono::seconds>(*latest + kContactGrace);
}

// Whether the alert says that the gateway is out of reach. A report that arrives over the network disproves that.
bool says_unreachable(const ApplianceStatus& status, const Alert& alert, const std::string& target) {
  if (alert.about != target) return false;
  const auto fails = [&](const TargetView& view) {
    const WindowStatus& window = view.status.window;
    return view.status.target == target && window.standing != StandingKind::good &&
           !(window.costliest && needs_operator(*window.costliest));
  };
  const bool is_link_wait = alert.code.empty();
  return is_link_wait || alert.code == "target_not_reached" ||
         (alert.code == "target_on_hold" && std::ranges::any_of(status.targets, fails));
}

// Whether a source cannot read input that it may accept later. A source that is still connecting does not count, and
// nor do messages from the hub.
bool leaves_input_unread(const Alert& alert) {
  if (std::ranges::count(kUnreadFileAlerts, alert.code) > 0) return true;
  return alert.on_hold && alert.severity == Health::attention &&
         std::ranges::count(kBlockedSourceAlerts, alert.code) > 0;
}

void add_assessment(DeviceHealth& health, const ApplianceStatus& status, const std::string& target, ReportPath path,
                    const HubScope& scope) {
  Assessment assessment = assess(status);
  std::vector<Alert>& alerts = assessment.alerts;
  const auto delays_hub = [&](const Alert& alert) {
    return leaves_input_unread(alert) && !scope.local_sources.contains(alert.about);
  };
  if (health.totals && std::ranges::any_of(alerts, delays_hub)) note_undated_input(*health.totals);  // B4
  std::stable_partition(alerts.begin(), alerts.end(), [](const Alert& alert) { return alert.on_hold; });
  // A report has space for only eight codes, and a gateway that confirms it must have learned of every loss.
  std::stable_partition(alerts.begin(), alerts.end(), [](const Alert& alert) { return alert.is_loss(); });
  alerts.insert(alerts.end(), assessment.waits.begin(), assessment.waits.end());
  Health worst = Health::ok;
  for (const Alert& alert : alerts) {
    const std::string_view code = alert.code;
    if (status.uptime < kStartupTime && (code == "source_not_connected" || code == "target_not_reached")) continue;
    if (path == ReportPath::network && says_unreachable(status, alert, target)) continue;
    // As news, it would cause a report that spends what is left of the urgent reserve.
    if (path == ReportPath::network && code == "urgent_waits_for_budget") continue;
    if (alert.severity == Health::ok) continue;  // a gateway takes every code for a fault or an outage
    worst = std::max(worst, alert.severity);
    if (!code.empty() && std::ranges::count(health.holds, code) == 0) health.holds.emplace_back(code);
  }
  health.waiting = worst == Health::waiting;
}

// A spool that was made anew, or copied, counts its runs anew. Its directory tells it from the former one.
std::optional<ReportStamp> report_stamp(const ApplianceStatus& status) {
  struct statx directory{};
  if (::statx(AT_FDCWD, status.spool_directory.c_str(), 0, STATX_INO | STATX_BTIME, &directory) != 0)
    return std::nullopt;
  const statx_timestamp born = directory.stx_btime;
  // Some file systems number their inodes anew at each mount.
  const std::string identity = (directory.stx_mask & STATX_BTIME) != 0
                                   ? std::to_string(born.tv_sec) + '.' + std::to_string(born.tv_nsec)
                                   : std::to_string(directory.stx_ino);
  const ShortDigest digest = short_digest(as_bytes(identity));
  std::uint32_t spool = 0;
  for (std::size_t byte = 0; byte < sizeof spool; ++byte) spool = spool << 8 | digest.at(byte);
  const auto monotonic = std::chrono::floor<std::chrono::milliseconds>(status.monotonic);
  ReportStamp stamp{std::max(spool, 1U), status.spool.boot, static_cast<std::uint64_t>(monotonic.count()),
                    status.spool.next_sequence};
  if (status.wall.trusted) stamp.wall = std::chrono::floor<std::chrono::seconds>(status.wall.since_1970);
  return stamp;
}

std::uint16_t loss_digest(const ApplianceStatus& status) {
  std::string losses;
  std::uint64_t last_silence = 0;  // alone, so that the end of an earlier one's alert is no further loss (B9)
  for (const Alert& alert : status.losses.value_or(std::vector<Alert>())) {
    if (alert.code == "source_was_silent") {
      last_silence = std::max(last_silence, alert.tally.series);
      continue;
    }
    if (!is_in_totals(alert.code)) losses.append(alert.code).append(std::to_string(alert.tally.count) + alert.problem);
    // A source counts anew in each run, so a further loss can have the same count.
    if (alert.code.type().group == AlertGroup::source && alert.tally.series != 0)
      losses += std::to_string(alert.tally.series);
  }
  if (last_silence != 0) losses += std::to_string(last_silence);
  return losses.empty() ? 0 : static_cast<std::uint16_t>(crc32c(as_bytes(losses)) % kLargestLossDigest + 1);
}

// The queues of the target and its siblings as one. Empty if the spool does not know the target.
std::optional<TargetStatus> queue_for_hub(const ApplianceStatus& status, const std::string& target,
                                          const HubScope& scope) {
  const auto own = std::ranges::find(status.spool.targets, target, &TargetStatus::name);
  if (own == status.spool.targets.end()) return std::nullopt;
  TargetStatus all = *own;
  const auto age = [&](const TargetStatus& queue) { return oldest_age(status, queue).value_or(Nanoseconds::max()); };
  for (const TargetStatus& queue : status.spool.targets) {
    if (std::ranges::count(scope.siblings, queue.name) == 0) continue;
    all.left_without += queue.left_without;
    if (queue.waiting_records == queue.settling_records) continue;
    const bool is_first = all.waiting_records == all.settling_records;
    const bool is_in_boot = queue.oldest_age_in_this_boot && (is_first || all.oldest_age_in_this_boot);
    // Ages from different boots can be compared only with the true time.
    all.oldest_is_exact =
        queue.oldest_is_exact && (is_first || all.oldest_is_exact) && (is_in_boot || status.clock.true_time);
    if (is_first || age(queue) > age(all)) {
      all.oldest_accepted_wall_ns = queue.oldest_accepted_wall_ns;
      all.oldest_age_in_this_boot = queue.oldest_age_in_this_boot;
    }
    all.waiting_records += queue.waiting_records - queue.settling_records;
    all.waiting_bytes += queue.waiting_bytes;
  }
  return all;
}

// ReportMemo::complete() adds the rest.
SpoolTotals spool_totals(const ApplianceStatus& status, const TargetStatus* queue) {
  const Totals& totals = status.spool.totals;
  SpoolTotals report;
  report.epoch = static_cast<std::uint8_t>(crc32c(as_bytes(status.spool.era)));
  report.taken = totals.taken - totals.copies.taken;
  // Those may be the records of this very gateway, under the target's former name.
  report.is_partial = std::ranges::any_of(
      status.spool.targets, [](const TargetStatus& one) { return !one.active && one.waiting_records > 0; });
  if (status.spool.rebuilding) report.is_partial = true;  // B4
  if (std::ranges::any_of(status.sources, [](const SourceView& one) { return one.status.missed.awaits_retry; }))
    report.is_partial = true;  // B9
  report.loss_digest = loss_digest(status);
  report.gone = totals.expired + totals.discarded - totals.copies.discarded + totals.lost +
                (queue != nullptr ? queue->left_without : 0);
  report.made_at = std::chrono::floor<std::chrono::seconds>(status.clock.true_time.value_or(status.wall.since_1970));
  report.knows_time = status.clock.true_time.has_value();
  report.knows_oldest_age =
      queue != nullptr && queue->oldest_is_exact && (report.knows_time || queue->oldest_age_in_this_boot);
  if (report.is_partial) note_undated_input(report);
  return report;
}

// The record stays in the spool until every required target has it. In doubt it waits.
bool closing_waits_for(Spool& spool, const ClosingRecord& closing, TargetNumber target) {
  if (fate_of_closing(spool, closing) != RecordFate::queued) return false;
  Sequence sequence = 0;
  const auto listed = spool.list(std::max<Sequence>(closing.sequence, 1) - 1, 1);
  if (listed && !listed->empty() && listed->front().id == closing.id) {
    sequence = listed->front().sequence;
  } else {
    const auto found = spool.show(closing.id.short_hex());  // a requeue gives it another sequence
    if (!found) return true;
    sequence = found->summary.sequence;
  }
  const auto settled = spool.no_longer_due(target, {&sequence, 1});
  return !settled || settled->empty();
}

}  // namespace

DeviceHealth device_report(const ApplianceStatus& status, const TargetConfig& target,
                           std::span<const UplinkConfig> uplinks, ReportPath path, const HubScope& scope) {
  DeviceHealth health;
  health.version = status.version;
  const std::optional<TargetStatus> queue = queue_for_hub(status, target.name, scope);
  if (queue) {
    health.backlog_records = queue->waiting_records - queue->settling_records;
    health.backlog_bytes = health.backlog_records == 0 ? 0 : queue->waiting_bytes;
    const auto age = oldest_age(status, *queue);
    if (age && health.backlog_records > 0) health.oldest_age = std::chrono::floor<std::chrono::seconds>(*age);
  }
  health.quarantined = status.spool.quarantined;
  health.quarantine_reasons = status.spool.quarantined_by_reason;
  health.stamp = report_stamp(status);
  health.totals = spool_totals(status, queue ? &*queue : nullptr);
  health.takes_messages = target.takes_messages;
  if (const KeptStatus& kept = status.spool.kept; kept.enabled) {
    health.refill.emplace();
    if (kept.since) health.refill->kept_since = std::chrono::ceil<std::chrono::seconds>(*kept.since);
  }
  health.disk_bytes = status.spool.disk_bytes;
  health.disk_free_bytes = status.spool.free_bytes;
  for (const UplinkStatus& uplink : status.uplinks) {
    if (!uplink.budget || std::ranges::count(target.uplinks, uplink.name) == 0) continue;
    health.budget_bytes = health.budget_bytes.value_or(0) + uplink.budget->bytes;
    health.budget_left = health.budget_left.value_or(0) + uplink.budget->left;
  }
  health.next_contact_in = next_contact(status, target, uplinks);
  add_assessment(health, status, target.name, path, scope);
  return health;
}

DeviceHealth report_for_hub(Spool& spool, ApplianceStatus status, const TargetConfig& target,
                            std::span<const UplinkConfig> uplinks, ReportPath path, const HubScope& scope) {
  HubCounts counts = count_for_hub(spool, status.spool, scope, target.takes_messages);
  const Totals& totals = status.spool.totals;
  const std::uint64_t dropped = totals.expired + totals.discarded - totals.copies.discarded;
  // The hub has its own alert for those, which can be cleared there.
  if (counts.quarantine_has_only_messages) status.spool.quarantined = 0;
  DeviceHealth report = device_report(status, target, uplinks, path, scope);
  report.quarantined = counts.quarantined;
  report.quarantine_reasons = std::move(counts.quarantine_reasons);
  if (report.totals) report.totals->gone = report.totals->gone - dropped + counts.dropped;
  add_large_files(spool, status, target.name, report);
  for (const std::string& sibling : scope.siblings) add_large_files(spool, status, sibling, report);
  return report;
}

void add_large_files(Spool& spool, const ApplianceStatus& status, const std::string& target, DeviceHealth& report) {
  using std::chrono::seconds;
  const auto files = status.large_files.find(target);
  if (files == status.large_files.end() || !report.totals) return;
  SpoolTotals& totals = *report.totals;
  const auto queue = std::ranges::find(status.spool.targets, target, &TargetStatus::name);
  const bool has_queue = report.backlog_records > 0 && queue != status.spool.targets.end();
  const bool knows_other_ages = !totals.is_partial && (!has_queue || totals.knows_oldest_age);
  seconds began = seconds::max();
  for (const LargeFile& file : files->second) {
    if (!file.closing) {
      totals.is_partial = true;
      ++report.backlog_records;
      report.backlog_bytes += file.unstored_bytes;
      began = std::min(began, file.began);
    } else if (has_queue && file.began < began && closing_waits_for(spool, *file.closing, queue->number)) {
      began = file.began;
    }
  }
  if (began == seconds::max()) return;

  const bool has_age = began != seconds(0) && totals.knows_time && (!has_queue || report.oldest_age.has_value());
  if (has_age) report.oldest_age = std::max(report.oldest_age.value_or(seconds(0)), totals.made_at - began);
  totals.knows_oldest_age = has_age && knows_other_ages;
}

}  // namespace holdfast
