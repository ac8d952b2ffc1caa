#include "appliance/gateway/status/gateway_web.h"

#include <set>
#include <utility>

#include "appliance/gateway/devices/pending_claims.h"
#include "appliance/gateway/fleet/fleet_web.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/parts/part_cache.h"
#include "appliance/gateway/status/gateway_page.h"
#include "appliance/service/web/metric_set.h"

namespace holdfast {
namespace {

void add_relay_metrics(MetricSet& out, const RelayTargetStatus& target) {
  const MetricLabels labels{{"target", target.name}};
  out.add("gateway_target_up", "0 while the target fails as a whole, or has records and accepts none.",
          *target.code == '\0' && !target.accepts_nothing, labels);
  out.add("gateway_target_queued_records", "Records that await the target's outcome.", target.queued, labels);
  for (const auto& [outcome, count] : {std::pair{"delivered", target.delivered},
                                       {"duplicate", target.duplicates},
                                       {"rejected", target.rejected},
                                       {"held", target.held},
                                       {"dropped", target.dropped}})
    out.add("gateway_target_records_total", "Records by their outcome at the target.", count,
            {{"outcome", outcome}, {"target", target.name}});
}

GatewayDetails configured_details(const GatewayConfig& config) {
  GatewayDetails details{config.subject, ""};
  if (config.listener) {
    details.listener = config.listener->address.text();
    details.listener_has_tls = !config.listener->tls_cert.empty();
  }
  return details;
}

}  // namespace

std::string gateway_metrics(const std::string& name, const GatewayStatus& status) {
  MetricSet out;
  out.add("gateway_info", "Name and version; always 1.", true, {{"name", name}, {"version", HOLDFAST_VERSION}});
  out.add("gateway_ready", "Whether the gateway receives bundles.", status.is_ready());
  for (const RequestServer::State& transport : status.transports)
    out.add("gateway_transport_up", "Whether it receives them over this transport.", transport.receiving,
            {{"transport", transport.transport}});
  out.add("gateway_uptime_seconds", "Time since the gateway started.", std::optional(status.uptime));
  std::set<std::pair<std::string_view, std::string_view>> listed;
  for (const Alert& alert : status.alerts) {
    if (listed.emplace(alert.code, alert.about).second)
      out.add("gateway_alert", "An active alert; always 1.", true,
              {{"about", alert.about}, {"code", std::string(alert.code)}});
  }
  out.add("gateway_enrolled_keys", "Valid lines of the devices file.", status.devices);
  out.add("gateway_bad_device_lines", "Skipped lines of the devices file.", status.bad_lines);
  out.add("gateway_bundles_total", "Authentic bundles that were relayed.", status.bundles);
  out.add("gateway_bundle_bytes_total", "Their size as received.", status.bundle_bytes);
  out.add("gateway_records_total", "Their records.", status.records);
  out.add("gateway_bundles_in_progress", "Bundles that have no reply yet.", status.requests.in_progress);
  out.add("gateway_memory_bytes", "Memory reserved for those bundles.", status.memory_bytes);
  out.add("gateway_memory_limit_bytes", "The limit of that memory.", std::uint64_t{kGatewayMemoryBytes});
  out.add("gateway_ignored_messages_total", "Messages without an inbox to reply to.", status.requests.ignored);
  for (const auto& [code, count] : status.refusals)
    out.add("gateway_refusals_total", "Bundles refused in whole or in part.", count, {{"code", std::string(code)}});
  for (const RelayTargetStatus& target : status.targets) add_relay_metrics(out, target);
  return out.text();
}

GatewayDetails gateway_details(const Gateway& gateway, const GatewayConfig& config, const Authenticator& authenticator,
                               const FleetView& fleet) {
  GatewayDetails details = configured_details(config);
  details.refusals = gateway.recent_refusals();
  if (const auto pending = PendingClaims(config.state_dir).read(*authenticator.devices()))
    details.pending_claims = pending->size();
  details.parts = PartCache(config.parts).progress(awaited_parts(fleet));
  return details;
}

std::vector<std::string> why_not_receiving(const GatewayStatus& status) {
  if (status.is_ready()) return {};
  return {status.requests.attempted ? status.requests.error : "connecting"};
}

WebContent gateway_web_content(const Gateway& gateway, const GatewayConfig& config, const Authenticator& authenticator,
                               const std::function<GatewayStatus(const FleetView&)>& assessed) {
  const std::string& name = config.appliance.site;
  WebContent content;
  content.page = [&gateway, &authenticator, assessed, config](std::string_view) {
    const FleetView fleet = gateway.fleet_view();
    return gateway_page(config.appliance.site, assessed(fleet), fleet,
                        gateway_details(gateway, config, authenticator, fleet));
  };
  content.metrics = [&gateway, assessed, name] {
    const FleetView fleet = gateway.fleet_view();
    return gateway_metrics(name, assessed(fleet)) + fleet_metrics(fleet);
  };
  content.live = [&gateway] { return !gateway.status().stopping && !gateway.is_hung(); };
  content.not_ready = [&gateway] { return why_not_receiving(gateway.status()); };
  return content;
}

}  // namespace holdfast
