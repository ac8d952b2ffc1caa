#include "appliance/gateway/status/gateway_answer.h"

#include <algorithm>

#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/status_answer.h"

namespace holdfast {
namespace {

Json relay_target_fields(const RelayTargetStatus& target, const FleetView& fleet) {
  const Health health = relay_health(target);
  const char* state = health != Health::ok ? "holding" : target.queued > 0 ? "flowing" : "idle";
  const std::optional<Nanoseconds> since_success = target.progress.since_success;
  return Json::Fields{
      {"name", target.name},
      {"type", target.type},
      {"configured", true},
      {"required", target.required},
      {"state", state},
      {"health", health_name(health)},
      {"condition", health == Health::ok ? state : health_text(health)},
      {"code", worst_code(target)},
      {"waiting_records", target.queued},
      {"lacking_records", lacking_records(target, fleet)},
      {"last_success_age_s",
       since_success ? Json(std::int64_t{std::chrono::floor<std::chrono::seconds>(*since_success).count()}) : Json()},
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

Json gateway_status_answer(const GatewayStatus& status, const std::string& name, std::uint64_t pending_claims,
                           const FleetView& fleet) {
  const std::vector<Alert>& alerts = status.alerts;
  const Health health = alerts.empty() ? Health::ok : alerts.front().severity;
  const auto with_fleet = [&](const RelayTargetStatus& target) { return relay_target_fields(target, fleet); };
  return Json::Fields{
      {"running", true},
      {"gateway", true},
      {"custody", status.has_custody},
      {"health", health_name(health)},
      {"good", alerts.empty()},
      {"on_hold", std::ranges::any_of(alerts, &Alert::fails_status)},
      {"attention", alerts_answer(alerts, status.uptime)},
      {"version", HOLDFAST_VERSION},
      {"site", name},
      {"uptime_s", std::int64_t{std::chrono::duration_cast<std::chrono::seconds>(status.uptime).count()}},
      {"transports", json_list(status.transports, transport_fields)},
      {"enrolled_keys", status.devices},
      {"pending_claims", pending_claims},
      {"bundles", status.bundles},
      {"bundle_bytes", status.bundle_bytes},
      {"records", status.records},
      {"site_refills", json_list(status.site_refills, refill_json)},
      {"targets", json_list(status.targets, with_fleet)}};
}

}  // namespace holdfast
