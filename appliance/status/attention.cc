#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/status/appliance_status.h"
#include "appliance/status/uplink_text.h"
#include "forwarder/code.h"
#include "forwarder/former_site.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kBlip = std::chrono::seconds(30);  // a target that fails for no longer is no alarm
constexpr Nanoseconds kEvictionAlertLasts = std::chrono::minutes(10);

std::string counted(std::uint64_t count, std::string_view noun) {
  return fmt::format("{} {}{}", count_text(count), noun, count == 1 ? "" : "s");
}

std::string records_text(std::uint64_t count) {
  return counted(count, "record");
}

// Ends in a remedy, so it goes last in an alert.
std::string because(const char* code, std::string_view detail = "") {
  if (*code == '\0') return "";
  const std::string_view text = detail.empty() ? code_text(code) : detail;
  return fmt::format(" ({}){}{}", code, text.empty() ? "" : ": ", text);
}

std::string next_try(const ForwarderStatus& target, Nanoseconds now) {
  if (!target.next_attempt) return "";
  if (*target.next_attempt - now < std::chrono::seconds(1)) return ", retrying now";
  return ", next retry in " + duration_text(*target.next_attempt - now);
}

// False if only some subjects or records are known to fail.
bool whole_target_fails(const WindowStatus& window) {
  if (window.standing == StandingKind::good) return window.lanes_held + window.refused + window.apart == 0;
  return window.standing == StandingKind::cut_off || window.lanes_held == 0;
}

// Empty: it takes what it is given, or has not for some seconds only.
std::string refusal_text(const ForwarderStatus& status, Nanoseconds lasted, const std::string& since,
                         std::uint64_t queued) {
  const WindowStatus& window = status.window;
  if (status.state == ForwarderState::holding || (status.state == ForwarderState::retrying && lasted >= kBlip)) {
    if (whole_target_fails(window)) return fmt::format("has been failing{}, {} queued", since, records_text(queued));
    return "has not accepted " + records_text(window.refused + window.apart + window.lane_records) + since;
  }
  if (window.stuck == 0 || status.state == ForwarderState::held_by_operator) return "";
  if (status.state == ForwarderState::waiting) return "";
  return "keeps refusing " + records_text(window.stuck) + " but accepts others";
}

void look_at_source(const SourceView& source, const SpoolStatus& spool, std::vector<Attention>& out) {
  const SourceStatus& status = source.status;
  const auto add = [&](const char* code, const std::string& text, bool on_hold = true) {
    out.push_back({code, status.name, "source " + status.name + text, on_hold});
  };
  const std::string why = status.why.empty() ? "" : ": " + status.why;
  if (source.hung) add("source_hung", " hangs in its client library; restart holdfast if this persists");
  if (status.state == SourceState::held) add("source_on_hold", " is on hold" + why);
  if (status.state == SourceState::no_stream) add("source_no_stream", " has no stream" + why);
  if (status.state == SourceState::connecting) add("source_not_connected", " is not connected" + why);
  if (source.shut_out > 0)
    add("quarantine_full",
        fmt::format("{}: the quarantine is full, which blocks {}; requeue or drop quarantined records, or {}",
                    source.held_by_quarantine ? " is on hold" : "", counted(source.shut_out, "message"),
                    spool.quarantine_lacks_space ? "give the spool more space" : "raise spool.quarantine_max_bytes"));
  for (const SourceAlert& alert : status.alerts) add(alert.code, ": " + alert.text, alert.on_hold);
  // What is not as it was asked for, and works all the same.
  if (status.state == SourceState::flowing && !why.empty())
    add("source_differs", " works, but differs from its configuration" + why, false);
}

void look_at_target(const TargetView& target, const TargetStatus& stored, Nanoseconds now,
                    std::vector<Attention>& out) {
  const ForwarderStatus& status = target.status;
  const std::uint64_t queued = stored.waiting_records;
  const WindowStatus& window = status.window;
  const auto add = [&](const char* code, const std::string& text, bool on_hold = true) {
    out.push_back({code, status.target, fmt::format("target {} {}", status.target, text), on_hold});
  };
  // Several alerts can have the same cause. Only one of them explains it.
  auto cause = [text = because(window.code, status.detail)]() mutable { return std::exchange(text, {}); };
  const Nanoseconds lasted = now - status.since;
  const std::string since = lasted < std::chrono::seconds(1) ? "" : " for " + duration_text(lasted);
  if (target.hung) add("target_hung", "hangs in its client library; restart holdfast if this persists");
  if (status.state == ForwarderState::held_by_operator)
    add("target_held",
        fmt::format("has been paused by an operator{}; run `holdfast target resume {}`", since, status.target));
  if (const std::string refusal = refusal_text(status, lasted, since, queued); !refusal.empty()) {
    const bool caused_by_lanes = window.lanes_held > 0 && !whole_target_fails(window);
    add("target_on_hold", refusal + next_try(status, now) + (caused_by_lanes ? "" : cause()));
  }
  if (window.lanes_held > 0 && window.code == std::string_view(kSiteRefused))
    add("lane_on_hold", "refuses the records of a former site" + cause());
  else if (window.lanes_held > 0)
    add("lane_on_hold",
        fmt::format("refuses {} (see `holdfast spool list target={}`, then `spool show ID`), with {} queued{}",
                    counted(window.lanes_held, "subject"), status.target, records_text(window.lane_records), cause()));
  // What is rejected before anything was accepted may be the target's fault: it waits, and somebody should know.
  const bool rejects = std::string_view(window.code) == kRejectedUnproven;
  if (rejects && window.apart > 0 && status.state != ForwarderState::flowing)
    add("target_rejects_all", fmt::format("has rejected {}, which will stay queued until it accepts another{}",
                                          records_text(window.apart), cause()));
  if (status.link.record_exceeds_budget)
    add("record_exceeds_budget",
        fmt::format("has a record that is too large for its uplink's budget, even after a renewal; raise the budget, "
                    "or run `holdfast uplink open {} --bytes {}`",
                    status.link.uplink.empty() ? "NAME" : status.link.uplink,
                    status.link.needed_bytes == 0 ? "SIZE" : needed_bytes_text(status.link.needed_bytes)));
  // The spool also counts those in a stick's receipts.
  if (const auto discarded = std::max(window.fates.duplicates_unexpected, stored.duplicates_unexpected); discarded > 0)
    add("duplicate_unexpected",
        fmt::format("discarded {} as already received, so data may be lost; check whether another device uses the same "
                    "site name or message ids",
                    counted(discarded, "new record")),
        false);
}

// A target with uplinks connects only when it may, and with a budget only when it has records to send.
bool contact_is_due(const ForwarderStatus& status) {
  if (status.link.uplinks.empty()) return true;
  return *status.contact_code != '\0' && status.link.wait == LinkWait::none && !status.link.uplink.empty() &&
         status.state != ForwarderState::waiting;
}

void look_at_upstream(const ForwarderStatus& status, bool optional, std::vector<Attention>& out) {
  const bool reported = status.state == ForwarderState::holding || status.state == ForwarderState::held_by_operator;
  if (!status.reached && !reported && contact_is_due(status)) {
    const bool failed = *status.contact_code != '\0';
    out.push_back({"target_not_reached", status.target,
                   failed ? fmt::format("target {} has not been reached since holdfast started{}", status.target,
                                        because(status.contact_code, *status.window.code == '\0' ? status.detail : ""))
                          : fmt::format("target {} has not been contacted yet", status.target),
                   failed && !optional});
  }
  std::string weak;
  for (const RetentionFinding& finding : status.retention) {
    if (finding.risk == Risk::weak) weak += (weak.empty() ? "" : "; ") + finding.text;
  }
  if (!weak.empty())
    out.push_back({"target_at_risk", status.target, fmt::format("target {}: {}", status.target, weak), false});
}

// Being closed is normal for an uplink and raises no alert.
void look_at_uplink(const UplinkStatus& uplink, std::vector<Attention>& out) {
  if (uplink.needs_clock)
    out.push_back({"uplink_clock_untrusted", uplink.name,
                   fmt::format("uplink {} cannot follow its hours because the clock is not synchronised, so it sends "
                               "very little; synchronise the clock, or set trust_clock = true if the clock is reliable",
                               uplink.name),
                   true});
  if (!uplink.state_error.empty())
    out.push_back({"uplink_state", uplink.name, fmt::format("uplink {}: {}", uplink.name, uplink.state_error), true});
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

std::string paused_text(const ApplianceStatus& status) {
  std::uint64_t pending = 0;
  for (const SourceView& source : status.sources) pending += source.status.pending;
  return fmt::format("intake is paused{}: {}; {}",
                     pending == 0 ? "" : ", with " + counted(pending, "message") + " waiting at the source",
                     pressure_text(status.spool.pressure.kind), pause_remedy(status.spool));
}

void look_at_disk(const ApplianceStatus& status, std::vector<Attention>& out) {
  const SpoolStatus& spool = status.spool;
  if (spool.pressure.paused()) out.push_back({"intake_paused", "", paused_text(status), true});
  if (spool.last_eviction && status.monotonic - spool.last_eviction->at < kEvictionAlertLasts)
    out.push_back({"records_evicted", "",
                   fmt::format("the spool was full, so records of the priorities in spool.evict were dropped ({} since "
                               "holdfast started); restore delivery, free disk space or raise the spool's limits",
                               count_text(spool.last_eviction->records_this_run)),
                   false});
  if (spool.slow_disk)
    out.push_back({"slow_disk", "",
                   fmt::format("the disk is slow: a sync took {:.1f} s; check its health and load",
                               std::chrono::duration<double>(spool.slowest_sync).count()),
                   false});
  if (spool.unsafe_file_system)
    out.push_back({"unsafe_file_system", "",
                   "the spool's file system may lose data in a power failure; move the spool to a local disk", false});
}

void look_at_records(const SpoolStatus& spool, std::vector<Attention>& out) {
  if (spool.totals.lost > 0)
    out.push_back({"lost", "",
                   fmt::format("{} lost (missing or corrupt); check the disk and run `holdfast audit`",
                               counted(spool.totals.lost, "acknowledged record")),
                   true});
  for (const TargetStatus& target : spool.targets) {
    if (!target.active || target.may_lag == 0 || target.left_without_now == 0) continue;
    out.push_back({"target_left_behind", target.name,
                   fmt::format("{} skipped optional target {} since holdfast started, because it fell too far behind; "
                               "fix the target, or raise its backlog_records and backlog_bytes",
                               records_text(target.left_without_now), target.name),
                   false});
  }
  for (const TargetStatus& target : spool.targets) {
    if (target.active || target.waiting_records == 0) continue;
    out.push_back({"target_gone", target.name,
                   fmt::format("target {0} is no longer configured but has {1} queued; restore it, or run `holdfast "
                               "spool retarget {0} NEW`",
                               target.name, records_text(target.waiting_records)),
                   true});
  }
  if (spool.quarantined > 0)
    out.push_back({"quarantine", "",
                   fmt::format("{} in quarantine; see `holdfast quarantine list`", records_text(spool.quarantined)),
                   false});
  if (spool.site_changed)
    out.push_back({"site_changed", "",
                   "appliance.site has changed, and records that were accepted under a former name are still queued; "
                   "they are sent under that name",
                   false});
}

}  // namespace

std::vector<Attention> attentions(const ApplianceStatus& status) {
  std::vector<Attention> out;
  look_at_disk(status, out);
  for (const SourceView& source : status.sources) look_at_source(source, status.spool, out);
  for (const TargetView& target : status.targets) {
    const auto stored = std::ranges::find(status.spool.targets, target.status.target, &TargetStatus::name);
    const bool known = stored != status.spool.targets.end();
    look_at_target(target, known ? *stored : TargetStatus(), status.monotonic, out);
    look_at_upstream(target.status, known && stored->optional, out);
  }
  for (const UplinkStatus& uplink : status.uplinks) look_at_uplink(uplink, out);
  look_at_records(status.spool, out);
  if (status.config_changed)
    out.push_back({"config_changed", "",
                   "the configuration file differs from the running configuration; run `holdfast reload` to apply it",
                   false});
  return out;
}

}  // namespace holdfast
