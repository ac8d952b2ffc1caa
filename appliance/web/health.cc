#include "appliance/web/health.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <tuple>
#include <utility>

#include "appliance/status/record_age.h"
#include "appliance/status/uplink_answer.h"
#include "appliance/status/uplink_text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kStaleAfter = std::chrono::seconds(10);
// A burst alone forecasts an early end, so the spool must also be mostly full.
constexpr double kNearlyFull = 0.8;
constexpr Nanoseconds kFullSoon = std::chrono::hours(24);

// Codes of failures that end without anybody working on the device: the link is down, or the server is busy.
constexpr auto kOutageCodes = std::to_array<std::string_view>(
    {"unreachable", "no_answer", "unreported", "refused", "in_progress", "request_timeout", "response_cut",
     "server_error", "throttled", "too_early", "stream_busy", "contended"});
constexpr auto kDeliveryAlerts =
    std::to_array<std::string_view>({"target_on_hold", "lane_on_hold", "target_not_reached"});

// For alerts whose text does not end in a remedy.
constexpr auto kAlertActions = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"source_not_connected", "check the source's server, address and credentials. holdfast keeps trying"},
    {"site_changed", "nothing, if the rename was intended. The warning ends when those records are delivered"},
});

std::string_view failure_code(const ForwarderStatus& target) {
  return *target.window.code != '\0' || target.reached ? target.window.code : target.contact_code;
}

std::optional<HealthIssue> outage_issue(const Attention& alert, const ApplianceStatus& status) {
  if (std::ranges::count(kDeliveryAlerts, alert.code) == 0) return std::nullopt;
  for (const TargetView& view : status.targets) {
    const ForwarderStatus& target = view.status;
    if (target.target != alert.about) continue;
    const std::string_view code = failure_code(target);
    if (code.empty() && !target.reached)
      return HealthIssue{Health::waiting, alert.code, alert.about, alert.text, "wait a moment"};
    if (std::ranges::count(kOutageCodes, code) == 0) return std::nullopt;
    const char* failure = code == "unreachable" ? "unreachable" : "unavailable";
    return HealthIssue{
        Health::waiting, alert.code, alert.about,
        fmt::format(
            "target {} has been {} {}. Records are stored here and will be sent when it returns", target.target,
            failure,
            target.reached ? "for " + duration_text(status.monotonic - target.since) : "since holdfast started"),
        "nothing, if the outage is expected. Otherwise check the network, the server and the target's address"};
  }
  return std::nullopt;
}

bool waits_for_uplink(const ForwarderStatus& target) {
  if (target.state == ForwarderState::waiting) return true;
  return target.state == ForwarderState::idle &&
         (target.link.wait == LinkWait::closed || target.link.wait == LinkWait::no_route);
}

HealthIssue uplink_wait_issue(const ForwarderStatus& target) {
  const LinkStatus& link = target.link;
  std::string awaited = link.uplink.empty() && link.uplinks.size() == 1 ? link.uplinks.front() : link.uplink;
  if (awaited.empty()) awaited = "an uplink";
  const char* action =
      "nothing. `holdfast uplink open` lets an uplink send sooner; add `--bytes SIZE` if its budget is spent";
  if (link.wait == LinkWait::no_route) action = "nothing, if that is expected. Otherwise check the network's routes";
  if (link.wait == LinkWait::gathering) {
    awaited = "more records";
    action = "nothing. `holdfast sync` sends them now";
  }
  if (link.wait == LinkWait::stick) {
    awaited = "a stick";
    action = "nothing. `holdfast carry load` puts records on a stick and applies its receipts";
  }
  const std::string wait = link_wait_text(link_answer(link));
  return {Health::waiting,
          "",
          target.target,
          fmt::format("target {} {}. Records are stored here until then", target.target,
                      wait.empty() ? "waits for an uplink" : wait),
          action,
          std::move(awaited)};
}

bool is_first_attempt(const SourceView& source) {
  return source.status.state == SourceState::connecting && source.status.why.empty();
}

HealthIssue issue_from(const Attention& alert, const ApplianceStatus& status) {
  if (auto outage = outage_issue(alert, status)) return *std::move(outage);
  HealthIssue issue{Health::attention, alert.code, alert.about, alert.text, "run `holdfast status` for details"};
  const auto just_started = [&](const SourceView& one) {
    return one.status.name == alert.about && is_first_attempt(one);
  };
  const auto known = std::ranges::find_if(kAlertActions, [&](const auto& one) { return one.first == issue.code; });
  if (issue.code == "source_not_connected" && std::ranges::any_of(status.sources, just_started)) {
    issue.health = Health::waiting;
    issue.action = "wait a moment";
  } else if (known != kAlertActions.end()) {
    issue.action = known->second;
  } else if (const std::size_t remedy = alert.text.rfind("; "); remedy != std::string::npos) {
    issue.problem = alert.text.substr(0, remedy);
    issue.action = alert.text.substr(remedy + 2);
  }
  return issue;
}

double spool_fill(const ApplianceStatus& status, std::uint64_t min_free_bytes) {
  const SpoolStatus& spool = status.spool;
  if (spool.pressure.paused()) return 1;
  const auto share = [](std::uint64_t used, std::uint64_t limit) {
    return limit == 0 ? 0.0 : std::min(1.0, static_cast<double>(used) / static_cast<double>(limit));
  };
  // A file system reports no free inodes if it has no limit on them, and no free bytes before it has been measured.
  const std::uint64_t usable = spool.free_bytes - std::min(spool.free_bytes, min_free_bytes);
  // Packed records share an inode.
  const std::uint64_t inodes =
      std::min(spool.in_files, spool.total_inodes - std::min(spool.total_inodes, spool.free_inodes));
  return std::max({share(spool.disk_bytes, status.max_bytes), share(spool.in_custody, status.max_records),
                   spool.free_bytes == 0 ? 0.0 : share(spool.disk_bytes, spool.disk_bytes + usable),
                   spool.free_inodes == 0 ? 0.0 : share(inodes, inodes + spool.free_inodes)});
}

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

SourceHealthEntry assess_source(const SourceView& view, bool intake_paused) {
  const SourceStatus& status = view.status;
  if (view.hung) return {view, Health::attention, "hung"};
  if (is_first_attempt(view)) return {view, Health::waiting, "connecting"};
  if (status.state == SourceState::connecting) return {view, Health::attention, "disconnected"};
  if (status.state != SourceState::flowing || view.held_by_quarantine ||
      std::ranges::any_of(status.alerts, &SourceAlert::on_hold))
    return {view, Health::attention, "blocked"};
  if (intake_paused) return {view, Health::attention, "paused"};
  return {view, Health::ok, "accepting", true};
}

std::pair<Health, std::string_view> target_condition(const TargetHealthEntry& target,
                                                     const std::vector<HealthIssue>& issues) {
  if (!target.view) return {Health::attention, "removed"};
  if (target.view->hung) return {Health::attention, "hung"};
  const ForwarderState state = target.view->status.state;
  if (state == ForwarderState::held_by_operator) return {Health::attention, "paused"};
  for (const HealthIssue& issue : issues) {
    const bool stops_delivery = std::ranges::count(kDeliveryAlerts, issue.code) > 0 ||
                                issue.code == "target_rejects_all" || issue.code == "record_exceeds_budget";
    if (stops_delivery && issue.about == target.queue.name)
      return {issue.health, issue.health == Health::waiting ? "waiting" : "blocked"};
  }
  if (target.waits_for_uplink) return {Health::waiting, "waiting"};
  if (state == ForwarderState::retrying) return {Health::waiting, "retrying"};
  return {Health::ok, target.queue.waiting_records > 0 || target.view->per_second > 0 ? "delivering" : "idle"};
}

void assess_targets(const ApplianceStatus& status, HealthReport& report) {
  std::optional<std::int64_t> oldest;
  for (const TargetStatus& queue : status.spool.targets) {
    if (!queue.active && queue.waiting_records == 0) continue;
    TargetHealthEntry target;
    target.queue = queue;
    for (const TargetView& view : status.targets) {
      if (view.status.target != queue.name) continue;
      target.view = view;
      target.waits_for_uplink = waits_for_uplink(view.status);
      if (!target.waits_for_uplink) target.failure = failure_code(view.status);
    }
    std::tie(target.health, target.state) = target_condition(target, report.issues);
    target.oldest_age = record_age(queue.oldest_accepted_wall_ns, status.wall);
    report.targets.push_back(std::move(target));
    report.backlog_bytes = std::max(report.backlog_bytes, queue.waiting_bytes);
    if (const auto accepted = queue.oldest_accepted_wall_ns) oldest = std::min(oldest.value_or(*accepted), *accepted);
  }
  report.oldest_age = record_age(oldest, status.wall);
}

}  // namespace

std::string_view health_name(Health health) {
  if (health == Health::ok) return "ok";
  return health == Health::waiting ? "waiting" : "attention";
}

HealthReport assess_health(const ApplianceStatus& status, Nanoseconds status_age, std::uint64_t min_free_bytes) {
  HealthReport report;
  report.status_age = status_age;
  report.fill = spool_fill(status, min_free_bytes);
  const bool paused = status.spool.pressure.paused();
  if (paused)
    report.not_ready.push_back(fmt::format("intake is paused: {}", pressure_text(status.spool.pressure.kind)));
  if (status_age >= kStaleAfter) {
    const std::string problem = "the spool has not responded for " + duration_text(status_age);
    report.not_ready.push_back(problem);
    report.issues.push_back({Health::waiting, "status_stale", "", problem + ", so the figures below are old",
                             "wait for a running command to finish. If there is none, check the disk"});
  }
  if (!paused && report.fill >= kNearlyFull && status.full_in && *status.full_in <= kFullSoon)
    report.issues.push_back({Health::attention, "spool_nearly_full", "",
                             fmt::format("the spool is {:.0f}% full and will {} in about {}", report.fill * 100,
                                         status.evicts ? "evict records or pause" : "stop accepting messages",
                                         duration_text(*status.full_in)),
                             "restore delivery, free disk space or raise the spool's limits"});
  for (const Attention& alert : attentions(status)) report.issues.push_back(issue_from(alert, status));
  for (const TargetView& target : status.targets) {
    if (waits_for_uplink(target.status)) report.issues.push_back(uplink_wait_issue(target.status));
  }
  std::ranges::stable_sort(report.issues, std::greater(), &HealthIssue::health);
  if (!report.issues.empty()) report.health = report.issues.front().health;

  for (const SourceView& view : status.sources) {
    SourceHealthEntry& source = report.sources.emplace_back(assess_source(view, paused));
    source.verdicts = sum_of_verdicts(view.verdicts);
    if (!source.accepting) report.not_ready.push_back(fmt::format("source {} is {}", view.status.name, source.state));
  }
  assess_targets(status, report);
  return report;
}

}  // namespace holdfast
