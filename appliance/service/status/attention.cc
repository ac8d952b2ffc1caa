#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "appliance/service/status/appliance_status.h"
#include "appliance/service/status/clock_alert.h"
#include "appliance/service/status/loss_alerts.h"
#include "appliance/service/status/record_age.h"
#include "appliance/service/status/spool_use.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/status/target_alerts.h"
#include "appliance/service/status/watch.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// A burst alone forecasts an early end, so the spool must also be mostly full.
constexpr double kNearlyFull = 0.8;
constexpr Nanoseconds kFullSoon = std::chrono::hours(24);
constexpr Nanoseconds kLeastBudgetWait = std::chrono::minutes(1);  // a forecast needs more than a burst
constexpr const char* kNoIntake = "stored records are not affected, but this source accepts no new messages";

Alert warning_alert(AlertCode code, std::string problem, std::string safety, std::string action) {
  return {code, "", std::move(problem), std::move(action), Health::attention, false, std::move(safety)};
}

Alert blocking_alert(AlertCode code, std::string problem, std::string safety, std::string action,
                     std::string about = "") {
  return {code, std::move(about), std::move(problem), std::move(action), Health::attention, true, std::move(safety)};
}

void look_at_source(const SourceView& source, const SpoolStatus& spool, std::vector<Alert>& out) {
  const SourceStatus& status = source.status;
  const auto add = [&](Alert alert) {
    alert.about = status.name;
    alert.problem.insert(0, "source " + status.name);
    out.push_back(std::move(alert));
  };
  const std::string why = status.why.empty() ? "" : ": " + status.why;
  const char* resumes = "correct the cause, and the source resumes by itself";
  if (source.hung)
    add(blocking_alert("source_hung", " does not respond", kNoIntake, "check its network share, disk or server"));
  if (status.state == SourceState::held) add(blocking_alert("source_on_hold", " is on hold" + why, kNoIntake, resumes));
  if (status.state == SourceState::no_stream)
    add(blocking_alert("source_on_hold", " has no stream" + why, kNoIntake, resumes));
  if (status.state == SourceState::connecting && why.empty() && !source.hung)
    add({"source_not_connected", "", " is not connected yet", "wait a moment", Health::waiting, true, kStoredAreSafe});
  if (status.state == SourceState::connecting && !why.empty())
    add(blocking_alert("source_not_connected", " is not connected" + why, kNoIntake,
                       "if this lasts, check the source's server and settings"));
  const std::string make_room =
      fmt::format("requeue or drop quarantined records, or {}",
                  spool.quarantine_lacks_space ? "give the spool more space" : "raise spool.quarantine_max_bytes");
  if (source.shut_out > 0)
    add(blocking_alert("quarantine_full",
                       fmt::format("{}: the quarantine is full, which blocks {}",
                                   source.held_by_quarantine ? " is on hold" : "", counted(source.shut_out, "message")),
                       "blocked messages stay at the source", make_room));
  else if (source.declined_recently)
    add(warning_alert("quarantine_full",
                      ": the quarantine was full, so invalid messages were refused in the last 10 minutes",
                      "they were not stored", make_room));
  for (const Alert& alert : status.alerts) {
    if (!alert.is_loss()) out.push_back(alert_of_source(status.name, alert));
  }
  // What is not as it was asked for, and works all the same.
  if (status.state == SourceState::flowing && !why.empty())
    add(warning_alert("source_differs", " works, but differs from its configuration" + why, kStoredAreSafe,
                      "change the server or the configuration, so that they agree"));
}

// Being closed is normal for an uplink and raises no alert.
void look_at_uplink(const UplinkStatus& uplink, std::vector<Alert>& out) {
  if (uplink.needs_clock)
    out.push_back(blocking_alert(
        "uplink_clock_untrusted",
        fmt::format("uplink {} cannot follow its hours because the clock is not synchronised", uplink.name),
        "it sends very little, and the other records stay in the spool",
        "synchronise the clock, or set trust_clock = true if the clock is reliable", uplink.name));
  if (!uplink.state_error.empty())
    out.push_back(blocking_alert("uplink_state", "uplink " + uplink.name + ": " + uplink.state_error, kStoredAreSafe,
                                 "", uplink.name));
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

Alert repair_alert(const SpoolStatus& spool) {
  const bool is_damaged = spool.repaired_packs > 0 || spool.index_was_damaged;
  if (spool.rebuilding)
    return warning_alert("spool_repaired", "the spool is rebuilding its index, so its counts are not yet complete",
                         "more records may be found, and some may be sent again",
                         is_damaged ? "keep holdfast running until the rebuild has ended, and replace the disk soon"
                                    : "keep holdfast running, and check the status again when the rebuild has ended");
  std::vector<std::string> repairs;
  if (spool.index_was_damaged) repairs.emplace_back("rebuilt its damaged index");
  if (spool.repaired_packs > 0) repairs.push_back("repaired " + counted(spool.repaired_packs, "damaged pack"));
  if (spool.relinked_names > 0) repairs.push_back("restored " + counted(spool.relinked_names, "missing file name"));
  return warning_alert("spool_repaired", fmt::format("the spool has {}", fmt::join(repairs, " and ")),
                       spool.index_was_damaged ? "some records may be sent again, and the disk may be failing"
                                               : "these records are intact, but the disk may be failing",
                       is_damaged ? "run `holdfast spool verify`, and replace the disk soon"
                                  : "check the disk, unless somebody deleted files in the spool");
}

// A spent uplink that keeps a required target waiting for longer than `time`, if no other one opens sooner. Or null.
const UplinkStatus* budget_spent_for(const ApplianceStatus& status, Nanoseconds time) {
  for (const TargetView& view : status.targets) {
    const TargetStatus& queue = queue_of(status, view.status);
    if (queue.optional || oldest_age(status, queue).value_or(kLeastBudgetWait) < kLeastBudgetWait) continue;
    const UplinkStatus* spent = nullptr;
    bool may_send = false;
    for (const UplinkStatus* uplink : uplinks_of(status, view.status)) {
      const bool is_spent = uplink->budget && lacks_budget(view.status.link, *uplink);
      if (is_spent) spent = uplink;
      may_send = may_send || (is_spent ? uplink->budget->renews_in : uplink->changes_in.value_or(time)) < time;
    }
    if (spent != nullptr && !may_send) return spent;
  }
  return nullptr;
}

void look_at_forecast(const ApplianceStatus& status, Nanoseconds full_in, std::vector<Alert>& out) {
  const double fill = spool_fill(status);
  const UplinkStatus* spent = budget_spent_for(status, full_in);
  if (spent == nullptr && (fill < kNearlyFull || full_in > kFullSoon)) return;
  Alert& alert = out.emplace_back(warning_alert(
      "spool_nearly_full",
      fmt::format("the spool is {:.0f}% full and will {} in about {}", fill * 100,
                  status.evicts ? "evict records or pause" : "stop accepting messages", rounded_duration_text(full_in)),
      status.evicts ? "records of the priorities in spool.evict will then be lost" : kStoredAreSafe,
      "restore delivery, free disk space or raise the spool's limits"));
  if (spent == nullptr || !spent->budget) return;
  alert.problem += fmt::format(", but the budget of uplink {} renews only in {}", spent->name,
                               rounded_duration_text(spent->budget->renews_in));
  alert.action = fmt::format("raise the budget or the spool's limits, or run `holdfast uplink open {} --bytes SIZE`",
                             spent->name);
}

void look_at_disk(const ApplianceStatus& status, std::vector<Alert>& out) {
  const SpoolStatus& spool = status.spool;
  if (spool.pressure.paused())
    out.push_back(blocking_alert("intake_paused", paused_text(status), kStoredAreSafe, pause_remedy(spool)));
  else if (status.full_in)
    look_at_forecast(status, *status.full_in, out);
  if (spool.repaired_packs + spool.relinked_names > 0 || spool.index_was_damaged || spool.rebuilding)
    out.push_back(repair_alert(spool));
  if (spool.slow_disk)
    out.push_back(warning_alert("slow_disk",
                                fmt::format("the disk is slow: a sync took {:.1f} s",
                                            std::chrono::duration<double>(spool.slowest_sync).count()),
                                kStoredAreSafe, "check the disk's health and load"));
  if (spool.unsafe_file_system)
    out.push_back(warning_alert("unsafe_file_system", "the spool's file system may lose data in a power failure",
                                "all stored records are at risk", "move the spool to a local disk"));
}

void look_at_records(const SpoolStatus& spool, std::vector<Alert>& out) {
  for (const TargetStatus& target : spool.targets) {
    if (target.unreadable_records > 0)
      out.push_back(blocking_alert(
          "records_unreadable",
          fmt::format("the spool cannot read {} for target {}", counted(target.unreadable_records, "queued record"),
                      target.name),
          "such records stay queued, and the others are delivered",
          "see the notices of `holdfast status`, repair the disk, and restart holdfast", target.name));
    if (target.active || target.waiting_records == 0) continue;
    out.push_back(blocking_alert(
        "target_gone",
        fmt::format("target {} is no longer configured but has {} queued", target.name,
                    counted(target.waiting_records, "record")),
        "its records stay in the spool",
        fmt::format("restore the target, or run `holdfast spool retarget {} NEW`", target.name), target.name));
  }
  if (spool.quarantined > 0)
    out.push_back(warning_alert("quarantine", counted(spool.quarantined, "record") + " in quarantine",
                                "such records are kept, but not delivered", "see `holdfast quarantine list`"));
  if (spool.quarantined > 0 && spool.quarantined_by_reason.contains(Reason::no_route))
    out.back().action += "; for no_route, add a [[route]], with ignore = true if the subject is not wanted";
  if (spool.quarantined > 0 && spool.quarantined_by_reason.contains(Reason::bad_time))
    out.back().action += "; for bad_time, correct the source's time, time_format or time_zone, and requeue";
  if (spool.site_changed)
    out.push_back(warning_alert(
        "site_changed",
        "appliance.site has changed, and records that were accepted under a former name are still queued",
        "they are sent under that name", "no action is needed if the rename was intended"));
}

// See AlertType::lasts.
void keep_through_reload(const ApplianceStatus& status, std::vector<Alert>& out) {
  const Nanoseconds reloaded = status.monotonic - status.uptime;
  for (const Alert& alert : status.earlier_alerts) {
    const Nanoseconds until = alert.kept_until.value_or(reloaded + alert.code.type().lasts);
    const bool is_recent = !alert.is_loss() && alert.since < reloaded && status.monotonic < until;
    const auto is_subject = [&](const SourceView& source) { return source.status.name == alert.about; };
    const bool may_fill = spool_fill(status) >= kNearlyFull || budget_spent_for(status, Nanoseconds(0)) != nullptr;
    const bool is_cured = (alert.code == "spool_nearly_full" && !may_fill) ||
                          (!alert.about.empty() && std::ranges::none_of(status.sources, is_subject));
    if (is_recent && !is_cured && std::ranges::none_of(out, [&](const Alert& one) { return one.is_like(alert); }))
      out.emplace_back(alert).kept_until = until;
  }
}

}  // namespace

std::vector<Alert> attentions(const ApplianceStatus& status) {
  std::vector<Alert> out;
  look_at_disk(status, out);
  for (const SourceView& source : status.sources) look_at_source(source, status.spool, out);
  out.insert(out.end(), status.silent_sources.begin(), status.silent_sources.end());
  out.insert(out.end(), status.input_alerts.begin(), status.input_alerts.end());
  for (const TargetView& target : status.targets) add_target_alerts(status, target, out);
  out.insert(out.end(), status.saved_alerts.begin(), status.saved_alerts.end());
  out.insert(out.end(), status.gateway_alerts.begin(), status.gateway_alerts.end());
  out.insert(out.end(), status.carry_alerts.begin(), status.carry_alerts.end());
  for (const UplinkStatus& uplink : status.uplinks) look_at_uplink(uplink, out);
  for (const Alert& loss : status.losses ? *status.losses : counted_losses(status))
    out.push_back(status.losses ? loss : with_source_label(loss));
  look_at_records(status.spool, out);
  if (const auto alert = clock_alert(status.clock)) out.push_back(*alert);
  keep_through_reload(status, out);
  if (status.config_changed) out.push_back(config_changed_alert("holdfast reload"));
  out.insert(out.end(), status.feature_faults.begin(), status.feature_faults.end());
  add_starts(out, status.earlier_alerts, status.monotonic);
  return out;
}

}  // namespace holdfast
