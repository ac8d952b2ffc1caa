#include "appliance/service/web/health.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "appliance/service/status/record_age.h"
#include "appliance/service/status/spool_use.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kStaleAfter = std::chrono::seconds(10);

VerdictCounts sum_of_verdicts(const VerdictTallies& tallies) {
  VerdictCounts sum;
  for (const VerdictTally& tally : tallies) {
    sum.accepted += tally.counts.accepted;
    sum.refused += tally.counts.refused;
    sum.duplicate_in_batch += tally.counts.duplicate_in_batch;
    sum.duplicate_in_custody += tally.counts.duplicate_in_custody;
    sum.duplicate_in_ledger += tally.counts.duplicate_in_ledger;
    sum.conflicts += tally.counts.conflicts;
  }
  return sum;
}

void add_target_entries(const ApplianceStatus& status, const Assessment& assessment, HealthReport& report) {
  for (std::size_t index = 0; index < status.spool.targets.size(); ++index) {
    const TargetStatus& queue = status.spool.targets[index];
    if (!queue.active && queue.waiting_records == 0) continue;
    TargetHealthEntry& target = report.targets.emplace_back();
    target.queue = queue;
    target.condition = assessment.targets[index];
    for (const TargetView& view : status.targets) {
      if (view.status.target != queue.name) continue;
      target.view = view;
      target.waits_for_uplink = waits_for_uplink(view.status);
    }
    target.oldest_age = oldest_age(status, queue);
    report.backlog_bytes = std::max(report.backlog_bytes, queue.waiting_bytes);
  }
  report.oldest_age = oldest_age(status);
}

}  // namespace

HealthReport health_report(const ApplianceStatus& status, Nanoseconds status_age) {
  const Assessment assessment = assess(status);
  HealthReport report;
  report.health = assessment.health;
  report.status_age = status_age;
  report.fill = spool_fill(status);
  if (status.spool.pressure.paused())
    report.not_ready.push_back(fmt::format("intake is paused: {}", pressure_text(status.spool.pressure.kind)));
  // `holdfast status` has no such state: it waits for the spool.
  if (status_age >= kStaleAfter) {
    const std::string problem = "the spool has not responded for " + duration_text(status_age);
    report.not_ready.push_back(problem);
    report.issues.push_back({"status_stale", "", problem + ", so the figures below are old",
                             "wait for a running command to finish. If there is none, check the disk", Health::waiting,
                             false, "new messages may have to wait"});
    report.health = std::max(report.health, Health::waiting);
  }
  report.issues.insert(report.issues.end(), assessment.alerts.begin(), assessment.alerts.end());
  report.issues.insert(report.issues.end(), assessment.waits.begin(), assessment.waits.end());
  // An alert without an action may be the effect of one that has the cause.
  std::ranges::stable_sort(report.issues, std::greater(),
                           [](const Alert& alert) { return std::pair(alert.severity, !alert.action.empty()); });

  for (std::size_t index = 0; index < status.sources.size(); ++index) {
    const SourceView& view = status.sources[index];
    report.sources.push_back({view, assessment.sources[index], sum_of_verdicts(view.verdicts)});
    if (!report.sources.back().accepting())
      report.not_ready.push_back(fmt::format("source {}: {}", view.status.name, assessment.sources[index].word));
  }
  add_target_entries(status, assessment, report);
  return report;
}

}  // namespace holdfast
