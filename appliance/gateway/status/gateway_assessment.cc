#include "appliance/gateway/status/gateway_assessment.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "appliance/base/alert_texts.h"
#include "appliance/gateway/relay/target_memory.h"
#include "appliance/service/status/status_text.h"
#include "crypto/text.h"
#include "forwarder/settings/login_files.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLastingTrouble = std::chrono::minutes(1);

bool fails_now(const RelayTargetStatus& target) {
  return *target.code != '\0' || !target.holds.empty();
}

bool is_held_on_link(const FleetRow& row) {
  return std::ranges::any_of(row.refused, [&](const std::string& code) {
    return !is_gateway_code(code) && std::ranges::count(row.on_stick, code) == 0;
  });
}

// The fleet view knows of no hold after a rejection. Otherwise a device without one has delivered elsewhere.
std::map<const FleetRow*, std::uint64_t> lacking_by_row(const RelayTargetStatus& target, const FleetView& fleet) {
  if (!target.required || target.progress.lacking.empty()) return {};
  std::map<std::string, std::uint64_t> by_key;
  for (const auto& [device, records] : target.progress.lacking) by_key.emplace(to_hex(device), records);
  std::map<const FleetRow*, std::uint64_t> by_row;
  for (const FleetRow& row : fleet.rows) {
    if (!row.last_contact || !(target.accepts_nothing || is_held_on_link(row))) continue;
    const auto found = by_key.find(row.fingerprint.substr(0, 2 * sizeof(KeyId)));
    if (found != by_key.end()) by_row.emplace(&row, found->second);
  }
  return by_row;
}

// Whether it has failed for a minute.
bool keeps_failing(const RelayTargetStatus& target) {
  return fails_now(target) && std::max(target.progress.failing_for, target.progress.slow_for) >= kLastingTrouble;
}

void add_spool_advice(const RelayTargetStatus& target, std::vector<Alert>& alerts) {
  if (target.required && keeps_failing(target)) {
    alerts.push_back(
        {"spool_advised", target.name,
         fmt::format("target {} has failed for over a minute, and devices must upload its records again", target.name),
         "add `[spool]` to the gateway's file, so that the hub stores and retries them", Health::waiting});
  } else if (*worst_code(target) == '\0' && delays_receipts(target)) {
    alerts.push_back(
        {"spool_advised", target.name,
         fmt::format("target {} is slow: it delays receipts by {}, and so holds up the devices", target.name,
                     duration_text(target.progress.delay)),
         "speed up the target, or add `[spool]` to the gateway's file, so that receipts wait for no target",
         Health::waiting});
  }
}

void add_relay_alerts(const RelayTargetStatus& target, std::vector<Alert>& alerts) {
  const auto add = [&](const char* name, const HoldCause& hold, const char* effect) {
    const Code& code = code_named(name);
    std::string cause = code.cause + (hold.response.empty() ? "" : " (" + hold.response.text() + ')');
    const char* remedy = *code.remedy != '\0' ? code.remedy : "if this lasts, check the target and the network";
    if (hold.response.empty() && !hold.detail.empty()) {
      cause = hold.detail;
      remedy = "repair the target, and delivery resumes by itself";
    }
    alerts.push_back({AlertCode::of_target(name), target.name,
                      fmt::format("target {}: {}{}", target.name, cause, effect),
                      remedy + login_files_note(name, target.login_files), severity_of(name), target.required,
                      target.required ? "" : "the target is optional, so it misses these records"});
  };
  if (*target.code != '\0') add(target.code, target.failure, "");
  for (const HoldCause& hold : target.holds) {
    if (std::string_view(hold.code) != target.code)
      add(hold.code, hold, target.required ? ". Some records are held" : "");
  }
  for (const RetentionFinding& finding : target.retention) {
    if (finding.risk <= Risk::weak)
      alerts.push_back({AlertCode::of_target(finding.code), target.name, "target " + target.name + ": " + finding.text,
                        "", Health::attention, false, "data that it has confirmed may be lost or incomplete"});
  }
}

Nanoseconds longest_lateness(const FleetView& fleet) {
  Nanoseconds longest{0};
  for (const FleetRow& row : fleet.rows) longest = std::max(longest, fleet.now - row.expected_by.value_or(fleet.now));
  return longest;
}

bool concerns_device(const Alert& alert, const FleetRow& row, const AwaitedTargets& awaited) {
  if (alert.code == "devices_late") return row.state == FleetState::late;
  if (alert.code == "devices_need_attention") return has_own_fault(row, awaited);
  if (alert.code == "devices_refused") return std::ranges::count(row.refused, alert.cause) > 0;
  return std::ranges::any_of(row.balance.losses, [&](const SiteLoss& loss) {
    return kLossGroupAlerts.at(static_cast<std::size_t>(loss.group())) == alert.code;
  });
}

}  // namespace

bool delays_receipts(const RelayTargetStatus& target) {
  return target.progress.slow_for >= kLastingTrouble || target.progress.delay >= TargetMemory::kSilentAfter;
}

AwaitedTargets awaited_targets(std::span<const RelayTargetStatus> targets, const FleetView& fleet) {
  AwaitedTargets awaited;
  std::vector<std::string> troubled;
  for (const RelayTargetStatus& target : targets) {
    if (!target.required || !(fails_now(target) || delays_receipts(target))) continue;
    troubled.push_back(target.name);
    for (const auto& entry : lacking_by_row(target, fleet)) awaited[entry.first].push_back(target.name);
  }
  // A silent target has reported no failure yet, and a restarted gateway has forgotten them.
  for (const FleetRow& row : fleet.rows) {
    if (!troubled.empty() && is_held_on_link(row)) awaited.try_emplace(&row, troubled);
  }
  return awaited;
}

std::uint64_t lacking_records(const RelayTargetStatus& target, const FleetView& fleet) {
  std::uint64_t failed = 0;
  for (const auto& entry : lacking_by_row(target, fleet)) failed += entry.second;
  return std::max(failed, target.queued);  // a queued record may have failed before
}

GatewayStatus assess_gateway(GatewayStatus status, const FleetView& fleet) {
  std::vector<Alert>& alerts = status.alerts;
  std::set<std::string> explained;
  for (const RelayTargetStatus& target : status.targets) {
    add_relay_alerts(target, alerts);
    if (*worst_code(target) != '\0') explained.insert(target.name);
  }
  const AwaitedTargets awaited = awaited_targets(status.targets, fleet);
  for (Alert& alert : fleet_alerts(fleet, awaited, explained)) {
    // A loss alert would return after each clear. It follows once the gateway can give its devices the time.
    if (alert.code == "times_untrusted" && status.lacks_time) {
      const Alert cause = untrusted_gateway_clock_alert();
      if (std::ranges::none_of(alerts, [&](const Alert& one) { return one.is_like(cause); })) alerts.push_back(cause);
      continue;
    }
    for (const FleetRow& row : fleet.rows) {
      if (concerns_device(alert, row, awaited)) alert.sites.push_back(row.site);
    }
    alerts.push_back(std::move(alert));
  }
  // Advice comes last, so that it never pushes a fault off the page.
  for (const RelayTargetStatus& target : status.targets) add_spool_advice(target, alerts);
  for (Alert& alert : alerts) {
    if (alert.code == "devices_late" && !alert.since) alert.since = status.uptime - longest_lateness(fleet);
    if (alert.safety.empty())
      alert.safety =
          status.has_custody ? kKeptUntilStored : "devices keep their records until every required target has them";
  }
  std::ranges::stable_sort(alerts, std::greater(),
                           [](const Alert& one) { return std::pair(one.severity, one.on_hold); });
  return status;
}

const char* worst_code(const RelayTargetStatus& target) {
  const char* worst = target.code;
  for (const HoldCause& hold : target.holds) {
    if (*worst == '\0' || severity_of(hold.code) > severity_of(worst)) worst = hold.code;
  }
  return worst;
}

Health relay_health(const RelayTargetStatus& target) {
  const char* code = worst_code(target);
  return *code == '\0' ? Health::ok : severity_of(code);
}

}  // namespace holdfast
