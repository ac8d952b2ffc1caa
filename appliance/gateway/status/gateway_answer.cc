#include "appliance/gateway/status/gateway_answer.h"

#include <algorithm>

#include "appliance/status/status_answer.h"

namespace holdfast {
namespace {

bool is_cause_at(const RelayTargetStatus& target, const Alert& alert) {
  const auto has_code = [&](const HoldCause& hold) { return alert.code == hold.code; };
  return alert.about == target.name && (alert.code == target.code || std::ranges::any_of(target.holds, has_code));
}

// An alert is on hold if it keeps records on their devices.
Alert for_gateway_status(Alert alert, const GatewayStatus& status) {
  for (const RequestServer::State& transport : status.transports)
    alert.on_hold = alert.on_hold || (!transport.receiving && alert.code == transport.alert);
  for (const RelayTargetStatus& target : status.targets) {
    alert.on_hold = alert.on_hold || (target.required && is_cause_at(target, alert));
    if (alert.about == target.name) alert.problem.insert(0, "target " + target.name + ": ");
  }
  return alert;
}

Json relay_target_fields(const RelayTargetStatus& target, const std::vector<Alert>& alerts) {
  Health health = Health::ok;
  for (const Alert& alert : alerts) {
    if (is_cause_at(target, alert)) health = std::max(health, alert.severity);
  }
  const char* state = health != Health::ok ? "holding" : target.queued > 0 ? "flowing" : "idle";
  return Json::Fields{{"name", target.name},
                      {"type", target.type},
                      {"configured", true},
                      {"required", target.required},
                      {"state", state},
                      {"health", health_name(health)},
                      {"condition", health == Health::ok ? state : health_text(health)},
                      {"code", *target.code != '\0' || target.holds.empty() ? target.code : target.holds.front().code},
                      {"waiting_records", target.queued},
                      {"delivered", target.delivered},
                      {"duplicates", target.duplicates},
                      {"rejected", target.rejected},
                      {"held", target.held},
                      {"dropped", target.dropped}};
}

Json transport_fields(const RequestServer::State& transport) {
  return Json::Fields{{"name", transport.transport},
                      {"receiving", transport.receiving},
                      {"in_progress", transport.in_progress},
                      {"error", transport.error}};
}

}  // namespace

bool any_target_fails(const GatewayStatus& status) {
  return std::ranges::any_of(status.targets,
                             [](const RelayTargetStatus& one) { return *one.code != '\0' || !one.holds.empty(); });
}

Json gateway_status_answer(const GatewayStatus& status, const std::string& name, const std::vector<Alert>& more,
                           std::uint64_t pending_claims) {
  std::vector<Alert> alerts;
  alerts.reserve(status.alerts.size() + more.size());
  for (const Alert& alert : status.alerts) alerts.push_back(for_gateway_status(alert, status));
  alerts.insert(alerts.end(), more.begin(), more.end());
  Health health = Health::ok;
  for (const Alert& alert : alerts) health = std::max(health, alert.severity);
  const auto target_fields = [&](const RelayTargetStatus& target) { return relay_target_fields(target, alerts); };
  return Json::Fields{
      {"running", true},
      {"gateway", true},
      {"health", health_name(health)},
      {"good", alerts.empty()},
      {"on_hold", std::ranges::any_of(alerts, &Alert::on_hold)},
      {"attention", json_list(alerts, alert_answer)},
      {"version", HOLDFAST_VERSION},
      {"site", name},
      {"uptime_s", std::int64_t{std::chrono::duration_cast<std::chrono::seconds>(status.uptime).count()}},
      {"transports", json_list(status.transports, transport_fields)},
      {"enrolled_keys", status.devices},
      {"pending_claims", pending_claims},
      {"bundles", status.bundles},
      {"bundle_bytes", status.bundle_bytes},
      {"records", status.records},
      {"targets", json_list(status.targets, target_fields)}};
}

}  // namespace holdfast
