#include "appliance/gateway/gateway_web.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "appliance/fleet/fleet_web.h"
#include "appliance/web/metric_set.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::chrono::seconds kGatewayPageRefresh{30};

bool is_ready(const GatewayStatus& status) {
  return status.requests.receiving && !status.stopping;
}

void add_relay_metrics(MetricSet& out, const RelayTargetStatus& target) {
  const MetricLabels labels{{"target", target.name}};
  out.add("gateway_target_up", "0 while the target as a whole fails.", *target.code == '\0', labels);
  out.add("gateway_target_queued_records", "Records that await the target's outcome.", target.queued, labels);
  for (const auto& [outcome, count] : {std::pair{"delivered", target.delivered},
                                       {"duplicate", target.duplicates},
                                       {"rejected", target.rejected},
                                       {"held", target.held},
                                       {"dropped", target.dropped}})
    out.add("gateway_target_records_total", "Records by their outcome at the target.", count,
            {{"outcome", outcome}, {"target", target.name}});
}

std::string gateway_metrics(const std::string& name, const GatewayStatus& status) {
  MetricSet out;
  out.add("gateway_info", "Name and version; always 1.", true, {{"name", name}, {"version", HOLDFAST_VERSION}});
  out.add("gateway_ready", "Whether the gateway receives bundles.", is_ready(status));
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

Html gateway_summary(const GatewayStatus& status) {
  Html items;
  Health health = is_ready(status) ? Health::ok : Health::attention;
  for (const Alert& alert : status.alerts) {
    const std::string about = alert.about.empty() ? "" : "target " + alert.about + ": ";
    items += Html::markup("<li>{}</li>", {html_sentence(about + alert.text())});
    health = std::max(health, alert.severity);
  }
  const char* headline = health == Health::ok        ? "Receiving bundles"
                         : health == Health::waiting ? "Waiting for a target"
                                                     : "Needs attention";
  return Html::markup("<section id=\"summary\" class=\"{}\"><h1>{}</h1><ul>{}</ul></section>",
                      {health_name(health), is_ready(status) ? headline : "Not receiving bundles", items});
}

Html gateway_figures(const GatewayStatus& status) {
  const auto figure = [](const char* label, std::uint64_t count) {
    return Html::markup("<div><dt>{}</dt><dd><b>{}</b></dd></div>", {label, count_text(count)});
  };
  return Html::markup(
      "<section id=\"figures\"><dl>{}{}{}{}</dl></section>",
      {figure("Enrolled keys", status.devices), figure("Bundles since start", status.bundles),
       figure("Records since start", status.records), figure("Bundles in progress", status.requests.in_progress)});
}

Html gateway_row(std::string_view name, const char* tone, std::string_view badge, std::string_view note) {
  return Html::markup("<li><div class=\"head\"><b>{}</b><span class=\"badge {}\">{}</span></div><small>{}</small></li>",
                      {name, tone, badge, note});
}

Html gateway_rows(const GatewayStatus& status) {
  Html targets, refusals;
  for (const RelayTargetStatus& target : status.targets) {
    const char* code = *target.code != '\0' || target.holds.empty() ? target.code : target.holds.front().code;
    const bool is_ok = *code == '\0';
    const std::string dropped = target.required ? "" : ", " + count_text(target.dropped) + " dropped";
    targets += gateway_row(
        target.name, health_name(is_ok ? Health::ok : severity_of(code)), is_ok ? "ok" : code,
        fmt::format("{} delivered, {} duplicate, {} rejected, {} held{}", count_text(target.delivered),
                    count_text(target.duplicates), count_text(target.rejected), count_text(target.held), dropped));
  }
  for (const auto& [code, count] : status.refusals) {
    if (count > 0) refusals += gateway_row(code, "waiting", count_text(count), code_text(code));
  }
  if (refusals.source().empty()) refusals = Html::markup("<li>None.</li>");
  return Html::markup(
      "<section id=\"targets\" class=\"rows\"><h2>Targets</h2><ul>{}</ul></section>"
      "<section id=\"refusals\" class=\"rows\"><h2>Refusals since start</h2><ul>{}</ul></section>",
      {targets, refusals});
}

std::string gateway_page(const std::string& name, const GatewayStatus& status, const FleetView& fleet) {
  const Html sections = Html::markup(
      "{}{}{}{}", {gateway_summary(status), gateway_figures(status), gateway_rows(status), fleet_section(fleet)});
  return page_document({name + " · holdfast gateway", name, HOLDFAST_VERSION, kGatewayPageRefresh, sections});
}

}  // namespace

WebContent gateway_web_content(const Gateway& gateway, const std::string& name) {
  WebContent content;
  content.page = [&gateway, name](std::string_view) {
    return gateway_page(name, gateway.status(), gateway.fleet_view());
  };
  content.metrics = [&gateway, name] {
    return gateway_metrics(name, gateway.status()) + fleet_metrics(gateway.fleet_view());
  };
  content.live = [&gateway] { return !gateway.status().stopping && !gateway.is_hung(); };
  content.not_ready = [&gateway]() -> std::vector<std::string> {
    const GatewayStatus status = gateway.status();
    if (is_ready(status)) return {};
    return {status.requests.attempted ? status.requests.error : "connecting"};
  };
  return content;
}

}  // namespace holdfast
