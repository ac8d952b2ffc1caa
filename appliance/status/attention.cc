#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/status/appliance_status.h"
#include "appliance/status/loss_alerts.h"
#include "appliance/status/spool_use.h"
#include "appliance/status/status_text.h"
#include "appliance/status/target_alerts.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kDropAlertLasts = std::chrono::minutes(10);
// A burst alone forecasts an early end, so the spool must also be mostly full.
constexpr double kNearlyFull = 0.8;
constexpr Nanoseconds kFullSoon = std::chrono::hours(24);
constexpr const char* kMakeSpace = "restore delivery, free disk space or raise the spool's limits";

std::string records_text(std::uint64_t count) {
  return counted(count, "record");
}

Alert blocking(Alert alert) {
  alert.on_hold = true;
  return alert;
}

void look_at_source(const SourceView& source, const SpoolStatus& spool, std::vector<Alert>& out) {
  const SourceStatus& status = source.status;
  const auto add = [&](Alert alert) {
    alert.about = status.name;
    alert.problem.insert(0, "source " + status.name);
    out.push_back(std::move(alert));
  };
  const std::string why = status.why.empty() ? "" : ": " + status.why;
  if (source.hung)
    add(blocking({"source_hung", "", " does not respond", "check its network share, disk or server"}));
  if (status.state == SourceState::held) add(blocking({"source_on_hold", "", " is on hold" + why}));
  if (status.state == SourceState::no_stream) add(blocking({"source_no_stream", "", " has no stream" + why}));
  if (status.state == SourceState::connecting && why.empty() && !source.hung)
    add(blocking({"source_not_connected", "", " is not connected yet", "wait a moment", Health::waiting}));
  // An error gives its own remedy after a semicolon, and so does an alert that blocks the source.
  const bool has_remedy = why.find("; ") != std::string::npos || std::ranges::any_of(status.alerts, stops_intake);
  if (status.state == SourceState::connecting && !why.empty())
    add(blocking({"source_not_connected", "", " is not connected" + why,
                  has_remedy ? "" : "check the source's server, address and credentials"}));
  const std::string make_room =
      fmt::format("requeue or drop quarantined records, or {}",
                  spool.quarantine_lacks_space ? "give the spool more space" : "raise spool.quarantine_max_bytes");
  if (source.shut_out > 0)
    add(blocking({"quarantine_full", "",
                  fmt::format("{}: the quarantine is full, which blocks {}",
                              source.held_by_quarantine ? " is on hold" : "", counted(source.shut_out, "message")),
                  make_room}));
  else if (source.declined_recently)
    add({"quarantine_full", "", ": the quarantine was full, so invalid messages were refused in the last 10 minutes",
         make_room});
  for (Alert alert : status.alerts) {
    alert.problem.insert(0, ": ");
    add(std::move(alert));
  }
  // What is not as it was asked for, and works all the same.
  if (status.state == SourceState::flowing && !why.empty())
    add({"source_differs", "", " works, but differs from its configuration" + why});
}

// Being closed is normal for an uplink and raises no alert.
void look_at_uplink(const UplinkStatus& uplink, std::vector<Alert>& out) {
  if (uplink.needs_clock)
    out.push_back(blocking(
        {"uplink_clock_untrusted", uplink.name,
         fmt::format("uplink {} cannot follow its hours because the clock is not synchronised, so it sends very little",
                     uplink.name),
         "synchronise the clock, or set trust_clock = true if the clock is reliable"}));
  if (!uplink.state_error.empty())
    out.push_back(blocking({"uplink_state", uplink.name, "uplink " + uplink.name + ": " + uplink.state_error}));
}

// Delivery helps only if queued records take the space.
std::string pause_remedy(const SpoolStatus& spool) {
  const PressureKind kind = spool.pressure.kind;
  const bool at_limit = kind == PressureKind::max_bytes || kind == PressureKind::max_records;
  const char* more_space = at_limit ? "raise the limit" : "free disk space";
  if (kind != PressureKind::max_records && spool.quarantine_bytes > spool.disk_bytes / 4)
    return fmt::format("requeue or drop quarantined records, which take {}, or {}", bytes_text(spool.quarantine_bytes),
                       more_space);
  if (spool.in_custody > 0) return fmt::format("restore delivery or {}", more_space);
  if (kind == PressureKind::disk_bytes || kind == PressureKind::disk_inodes)
    return "remove other files from the disk, or lower that limit";
  return more_space;
}

// Only some types of source can tell how much waits, so each count names its source if there are several.
std::string paused_text(const ApplianceStatus& status) {
  std::string waiting;
  for (const SourceView& view : status.sources) {
    const SourceStatus& source = view.status;
    if (source.pending == 0) continue;
    waiting += fmt::format("{} {} waiting at {}", waiting.empty() ? ", with" : " and",
                           counted(source.pending, source.labels.contains("directory") ? "file" : "message"),
                           status.sources.size() == 1 ? "the source" : "source " + source.name);
  }
  return fmt::format("intake is paused{}: {}", waiting, pressure_text(status.spool.pressure.kind));
}

void look_at_disk(const ApplianceStatus& status, std::vector<Alert>& out) {
  const SpoolStatus& spool = status.spool;
  const auto recent = [&](const LastDrop& drop) { return status.monotonic - drop.at < kDropAlertLasts; };
  const double fill = spool_fill(status);
  if (spool.pressure.paused())
    out.push_back(blocking({"intake_paused", "", paused_text(status), pause_remedy(spool)}));
  else if (fill >= kNearlyFull && status.full_in && *status.full_in <= kFullSoon)
    out.push_back({"spool_nearly_full", "",
                   fmt::format("the spool is {:.0f}% full and will {} in about {}", fill * 100,
                               status.evicts ? "evict records or pause" : "stop accepting messages",
                               rounded_duration_text(*status.full_in)),
                   kMakeSpace});
  if (spool.last_eviction && recent(*spool.last_eviction))
    out.push_back({"records_evicted", "",
                   fmt::format("the spool was full, so records of the priorities in spool.evict were dropped ({} since "
                               "holdfast started)",
                               count_text(spool.last_eviction->records_this_run)),
                   kMakeSpace});
  if (spool.last_expiry && recent(*spool.last_expiry))
    out.push_back({"records_expired", "",
                   fmt::format("records were not delivered within their route's expire_after, so they were dropped ({} "
                               "since holdfast started)",
                               count_text(spool.last_expiry->records_this_run)),
                   "restore delivery, or raise expire_after"});
  if (spool.slow_disk)
    out.push_back({"slow_disk", "",
                   fmt::format("the disk is slow: a sync took {:.1f} s",
                               std::chrono::duration<double>(spool.slowest_sync).count()),
                   "check its health and load"});
  if (spool.unsafe_file_system)
    out.push_back({"unsafe_file_system", "", "the spool's file system may lose data in a power failure",
                   "move the spool to a local disk"});
}

void look_at_records(const SpoolStatus& spool, std::vector<Alert>& out) {
  if (spool.totals.lost > 0)
    out.push_back(
        blocking({"lost", "", counted(spool.totals.lost, "acknowledged record") + " lost (missing or corrupt)",
                  "check the disk and run `holdfast audit`"}));
  for (const TargetStatus& target : spool.targets) {
    if (!target.active || target.may_lag == 0 || target.left_without_now == 0) continue;
    out.push_back({"target_left_behind", target.name,
                   fmt::format("{} skipped optional target {} since holdfast started, because it fell too far behind",
                               records_text(target.left_without_now), target.name),
                   "fix the target, or raise its backlog_records and backlog_bytes"});
  }
  for (const TargetStatus& target : spool.targets) {
    if (target.active || target.waiting_records == 0) continue;
    out.push_back(blocking({"target_gone", target.name,
                            fmt::format("target {} is no longer configured but has {} queued", target.name,
                                        records_text(target.waiting_records)),
                            fmt::format("restore it, or run `holdfast spool retarget {} NEW`", target.name)}));
  }
  if (spool.quarantined > 0)
    out.push_back(
        {"quarantine", "", records_text(spool.quarantined) + " in quarantine", "see `holdfast quarantine list`"});
  if (spool.site_changed)
    out.push_back({"site_changed", "",
                   "appliance.site has changed, and records that were accepted under a former name are still queued; "
                   "they are sent under that name",
                   "no action is needed if the rename was intended"});
}

}  // namespace

std::vector<Alert> attentions(const ApplianceStatus& status) {
  std::vector<Alert> out;
  look_at_disk(status, out);
  for (const SourceView& source : status.sources) look_at_source(source, status.spool, out);
  for (const TargetView& target : status.targets) add_target_alerts(status, target, out);
  out.insert(out.end(), status.carry_alerts.begin(), status.carry_alerts.end());
  for (const UplinkStatus& uplink : status.uplinks) look_at_uplink(uplink, out);
  look_at_records(status.spool, out);
  if (status.config_changed) out.push_back(config_changed_alert("holdfast reload"));
  return out;
}

}  // namespace holdfast
