#include "appliance/service/web/metrics.h"
#include "appliance/service/status/refill_answer.h"

#include <algorithm>
#include <set>
#include <utility>

#include "appliance/service/web/metric_set.h"

namespace holdfast {
namespace {

void add_device_metrics(MetricSet& out, const ApplianceStatus& status, const HealthReport& report) {
  out.add("info", "Version and site name; always 1.", true, {{"site", status.site}, {"version", status.version}});
  for (const Health health : {Health::ok, Health::waiting, Health::attention})
    out.add("health", "1 for the state that `status` and the status page show.", health == report.health,
            {{"state", health_name(health)}});
  std::set<std::pair<std::string_view, std::string_view>> listed;
  for (const Alert& issue : report.issues) {
    if (issue.code.empty() || !listed.emplace(issue.code, issue.about).second) continue;
    Health worst = issue.severity;
    for (const Alert& other : report.issues) {
      if (other.is_like(issue)) worst = std::max(worst, other.severity);
    }
    out.add("alert", "An active alert; always 1.", true,
            {{"about", issue.about}, {"code", std::string(issue.code)}, {"state", health_name(worst)}});
  }
  out.add("ready", "Whether every source accepts messages.", report.not_ready.empty());
  out.add("uptime_seconds", "Time since the service started.", status.uptime);
  out.add("starts_total", "Times that the spool was opened.", std::uint64_t{status.spool.boot});
  out.add("clock_synchronized", "Whether the kernel reports a synchronised clock.", status.wall.trusted);
  out.add("status_age_seconds", "Age of these values; grows while the spool does not respond.", report.status_age);
}

void add_backlog_metrics(MetricSet& out, const ApplianceStatus& status, const HealthReport& report) {
  out.add("backlog_records", "Records waiting for delivery.", status.spool.in_custody);
  out.add("backlog_bytes", "Size of the largest backlog of any target.", report.backlog_bytes);
  out.add("backlog_oldest_age_seconds", "Age of the oldest waiting record.", report.oldest_age);
  out.add("backlog_time_to_drain_seconds", "Forecast time until the backlog is delivered.", status.drained_in);
}

void add_spool_metrics(MetricSet& out, const ApplianceStatus& status, const HealthReport& report) {
  const SpoolStatus& spool = status.spool;
  out.add("spool_used_bytes", "Disk space that the spool occupies.", spool.disk_bytes);
  out.add("spool_max_bytes", "The configured spool.max_bytes.", status.max_bytes);
  out.add("spool_max_records", "The configured spool.max_records.", status.max_records);
  out.add("spool_fill_ratio", "Use of the limit that is nearest to pausing the intake.", report.fill);
  out.add("spool_time_to_full_seconds", "Forecast time until the intake pauses.", status.full_in);
  out.add("intake_paused", "Whether a full spool or disk has paused the intake.", spool.pressure.paused());
  out.add("disk_free_bytes", "Free space on the spool's file system.", spool.free_bytes);
  out.add("disk_free_inodes", "Free inodes on the spool's file system.", spool.free_inodes);
  out.add("disk_slow", "Whether a sync took over a second in the last minute.", spool.slow_disk);
  out.add("spool_repaired_packs_total", "Damaged packs that were repaired.", spool.repaired_packs);
  out.add("spool_relinked_names_total", "Missing names of record files that were restored.", spool.relinked_names);
}

void add_record_metrics(MetricSet& out, const SpoolStatus& spool) {
  const Totals totals = without_copies(spool.totals);
  out.add("records_accepted_total", "Records stored in the spool.", totals.taken);
  out.add("records_delivered_total", "Records delivered and removed from the spool.", totals.delivered);
  out.add("records_expired_total", "Records dropped after their route's expire_after.", totals.expired);
  out.add("records_discarded_total", "Records deleted by an operator or evicted.", totals.discarded);
  out.add("records_evicted_total", "Discarded records that were evicted from a full spool.", totals.evicted);
  out.add("records_lost_total", "Acknowledged records that are missing or corrupt.", totals.lost);
  out.add("quarantine_records", "Records in quarantine.", spool.quarantined);
  out.add("quarantine_bytes", "Size of the quarantine.", spool.quarantine_bytes);
  for (const auto& [reason, records] : spool.quarantined_by_reason)
    out.add("quarantine_reason_records", "Records in quarantine, by reason.", records,
            {{"reason", std::string(reason_text(reason))}});
}

void add_source_metrics(MetricSet& out, const SourceHealthEntry& source) {
  const MetricLabels name{{"source", source.view.status.name}};
  const VerdictCounts& verdicts = source.verdicts;
  out.add("source_up", "Whether the source accepts messages.", source.accepting(), name);
  out.add("source_pending_messages", "Messages waiting at the source.", source.view.status.pending, name);
  out.add("source_accepted_total", "Messages accepted from the source.", verdicts.accepted, name);
  out.add("source_duplicates_total", "Messages recognized as duplicates.", verdicts.duplicates(), name);
  out.add("source_conflicts_total", "Messages with a known identity and other content.", verdicts.conflicts, name);
  out.add("source_rejected_total", "Messages that cannot be identified, routed or stored.", verdicts.refused, name);
  out.add("source_ignored_total", "Messages that a route ignored.", source.view.status.ignored, name);
  for (const RefusedRequests& refused : source.view.status.refused_requests) {
    MetricLabels labels{{"code", refused.code}, name.front(), {"status", std::to_string(refused.status)}};
    out.add("source_refused_requests_total", "Requests that were refused and not stored.", refused.count, labels);
    labels.insert(labels.begin() + 1, {"producer", ""});
    for (const RefusedProducer& producer : refused.producers) {
      labels[1].value = producer.name_or_address();
      out.add("source_producer_refused_requests", "Refused requests of a recent producer.", producer.count, labels);
    }
  }
}

void add_target_metrics(MetricSet& out, const TargetHealthEntry& target) {
  const TargetStatus& queue = target.queue;
  const MetricLabels name{{"target", queue.name}};
  const Health health = target.condition.health;
  const bool only_waits = target.waits_for_uplink && health == Health::waiting;
  out.add("target_up", "Whether no failure of the target is known.", health == Health::ok || only_waits, name);
  out.add("target_waiting_for_uplink", "Whether the target waits for an uplink.", target.waits_for_uplink, name);
  out.add("target_blocked", "Whether delivery needs an operator.", health == Health::attention, name);
  out.add("target_failing_records", "Records that keep failing at the target.",
          std::uint64_t{target.view ? target.view->status.window.stuck : 0}, name);
  out.add("target_backlog_records", "Records waiting for the target.", queue.waiting_records, name);
  out.add("target_backlog_bytes", "Size of the records waiting for the target.", queue.waiting_bytes, name);
  out.add("target_oldest_age_seconds", "Age of the oldest record waiting for the target.", target.oldest_age, name);
  out.add("target_delivered_total", "Records that the target confirmed.", queue.delivered, name);
  out.add("target_duplicates_total", "Records that the target already had.", queue.duplicates, name);
  out.add("target_unexpected_duplicates_total", "New records that the target discarded as duplicates.",
          queue.duplicates_unexpected, name);
  out.add("target_rejected_total", "Records that the target rejected.", queue.rejected, name);
  out.add("target_skipped_total", "Records that skipped an optional target.", queue.left_without_now, name);
}

void add_uplink_metrics(MetricSet& out, const UplinkStatus& uplink) {
  const MetricLabels name{{"uplink", uplink.name}};
  out.add("uplink_open", "Whether the uplink is open, at least to urgent records.", uplink.state != UplinkState::closed,
          name);
  out.add("uplink_urgent_only", "Whether the uplink is open only to urgent records.",
          uplink.state == UplinkState::urgent_only, name);
  out.add("uplink_time_to_change_seconds", "Time until the uplink opens or closes.", uplink.changes_in, name);
  out.add("uplink_bytes_total", "Bytes sent and received over the uplink.", uplink.total_bytes, name);
  out.add("uplink_backlog_records", "Records waiting for the uplink's targets.", uplink.backlog_records, name);
  out.add("uplink_time_to_drain_seconds", "Forecast time until the uplink has carried that backlog.", uplink.drained_in,
          name);
  if (!uplink.budget) return;
  const BudgetStatus& budget = *uplink.budget;
  out.add("uplink_budget_bytes", "The configured budget of one period.", budget.bytes, name);
  out.add("uplink_spent_bytes", "Bytes spent in this budget period.", budget.spent, name);
  out.add("uplink_wasted_bytes", "Bytes that failed attempts have cost in this budget period.", budget.wasted, name);
  out.add("uplink_left_bytes", "Bytes left in this period, including the reserve for urgent records.", budget.left,
          name);
  out.add("uplink_time_to_renewal_seconds", "Time until the budget renews.", budget.renews_in, name);
}

}  // namespace

std::string render_metrics(const ApplianceStatus& status, const HealthReport& report) {
  MetricSet out;
  add_device_metrics(out, status, report);
  add_backlog_metrics(out, status, report);
  add_spool_metrics(out, status, report);
  add_record_metrics(out, status.spool);
  for (const SourceHealthEntry& source : report.sources) add_source_metrics(out, source);
  for (const TargetHealthEntry& target : report.targets) add_target_metrics(out, target);
  for (const UplinkStatus& uplink : status.uplinks) add_uplink_metrics(out, uplink);
  return out.text();
}

}  // namespace holdfast
