#include "appliance/gateway/status/gateway_page.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/fleet/fleet_web.h"
#include "appliance/gateway/status/gateway_assessment.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/web/page_summary.h"
#include "appliance/service/web/read_only_server.h"
#include "crypto/text.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::chrono::seconds kGatewayPageRefresh{30};
constexpr std::size_t kGatewayListBytes = std::size_t{4} << 10;

bool is_about_target(const Alert& alert) {
  return !alert.about.empty() || alert.code == kDevicesHeld;
}

Html gateway_summary(const GatewayStatus& status) {
  const std::vector<Alert>& alerts = status.alerts;
  const bool target_fails = std::ranges::any_of(alerts, [](const Alert& alert) { return !alert.about.empty(); });
  std::vector<Html> entries = summary_entries(alerts, status.uptime);

  if (!status.is_ready()) {
    if (entries.empty()) entries.push_back(html_sentence(status.stopping ? "it is stopping" : "it is starting"));
  } else if (entries.empty()) {
    const Alert well{"", "", "the gateway accepts the devices' records and delivers them", "nothing"};
    return summary_card(Health::ok, "All is well", bounded_list({summary_entry(well)}));
  }
  const Health health = status.is_ready() ? alerts.front().severity : Health::attention;
  const bool only_targets = target_fails && std::ranges::all_of(alerts, is_about_target);
  const char* headline = health != Health::waiting ? "Needs attention"
                         : only_targets            ? "Waiting for a target"
                                                   : "Waiting";
  return summary_card(health, status.is_ready() ? headline : "Not receiving", bounded_list(entries, kGatewayListBytes));
}

Html gateway_figures(const GatewayStatus& status, const GatewayDetails& details) {
  Html figures = key_figure("Records received", count_text(status.records), "since the start");
  figures += key_figure("Bundles received", count_text(status.bundles), bytes_text(status.bundle_bytes));
  figures += key_figure("Requests in progress", count_text(status.requests.in_progress), "");
  if (details.parts.records > 0)
    figures += key_figure("Arriving in parts", count_text(details.parts.records),
                          bytes_text(details.parts.arrived_bytes) + " of " + bytes_text(details.parts.bytes));
  if (details.parts.idle_records > 0)
    figures += key_figure("Paused in parts", count_text(details.parts.idle_records), "nothing arrived for two hours");
  figures += key_figure("Running for", duration_text(status.uptime), "");
  return Html::markup("<section id=\"{}\"><dl>{}</dl></section>",
                      {status.has_custody ? "received" : "figures", figures});
}

Html gateway_section(const char* id, const char* title, std::vector<PageRow> rows) {
  return rows_section(id, title, std::move(rows), kGatewayListBytes, Html::markup(R"( style="grid-column:1/-1")"));
}

PageRow relay_target_row(const RelayTargetStatus& target, const std::vector<Alert>& alerts, const FleetView& fleet) {
  const std::optional<Nanoseconds> since = target.progress.since_success;
  std::string note = since ? "Last success " + duration_text(*since) + " ago" : "No success since the start";
  if (const std::uint64_t lacking = lacking_records(target, fleet); lacking > 0)
    note += " · lacks at least " + counted(lacking, "record");
  note += fmt::format(" · {} delivered", count_text(target.delivered));
  if (target.duplicates > 0) note += fmt::format(" · {} duplicate", count_text(target.duplicates));
  if (target.rejected > 0) note += " · " + counted(target.rejected, "rejection");
  if (target.dropped > 0) note += fmt::format(" · {} dropped", count_text(target.dropped));
  if (!target.required) note += " · optional";
  const Health health = relay_health(target);
  const auto is_its_loss = [&](const Alert& alert) { return alert.is_loss() && alert.about == target.name; };
  if (std::ranges::any_of(alerts, is_its_loss)) return {target.name, Health::attention, "missed records", note};
  if (health == Health::ok && delays_receipts(target)) return {target.name, Health::waiting, "slow", note};
  return {target.name, health, health_text(health), note};
}

Html gateway_targets(const GatewayStatus& status, const FleetView& fleet) {
  std::vector<PageRow> rows;
  rows.reserve(status.targets.size());
  for (const RelayTargetStatus& target : status.targets) rows.push_back(relay_target_row(target, status.alerts, fleet));
  return gateway_section("targets", "Targets", std::move(rows));
}

Html gateway_transports(const GatewayStatus& status, const GatewayDetails& details) {
  std::vector<PageRow> rows;
  rows.reserve(status.transports.size());
  for (const RequestServer::State& transport : status.transports) {
    const bool is_nats = std::string_view(transport.transport) == "nats";
    const Health down = transport.attempted ? Health::attention : Health::waiting;
    const Health health = transport.receiving ? Health::ok : down;
    const char* listener = details.listener_has_tls ? "HTTPS" : "HTTP";
    rows.push_back({is_nats ? "NATS" : listener, health, health_text(health),
                    is_nats ? "Subject " + details.subject : "Address " + details.listener});
  }
  return gateway_section("transports", "Receives over", std::move(rows));
}

Html gateway_claims(const GatewayDetails& details) {
  if (details.pending_claims == 0) return {};
  const std::string text = fmt::format(
      "{} to be enrolled. `holdfast gateway pending` lists the fingerprints to compare, and `holdfast "
      "gateway accept` enrols a device",
      details.pending_claims == 1 ? "1 device asks" : count_text(details.pending_claims) + " devices ask");
  return Html::markup(R"(<section id="claims"><h2>Waiting for enrolment</h2><p>{}</p></section>)",
                      {html_sentence(text)});
}

// Null unless the sender is enrolled now.
const FleetRow* row_of_sender(const RecentRefusal& refusal, const FleetView& fleet) {
  if (!refusal.device) return nullptr;
  const std::string key = to_hex(*refusal.device);
  const auto row = std::ranges::find_if(
      fleet.rows, [&](const FleetRow& one) { return !one.is_removed && one.fingerprint.starts_with(key); });
  return row == fleet.rows.end() ? nullptr : &*row;
}

// Empty if it has ended.
std::optional<Health> refusal_severity(const RecentRefusal& refusal, const FleetRow* row, Nanoseconds now) {
  if (refusal.is_rejection || row == nullptr) return Health::waiting;
  if (std::ranges::count(row->refused, refusal.code) > 0) return severity_of(refusal.code);
  // The fleet view does not show these at once, because anybody can cause them.
  const bool is_unproven = refusal.code == refusal_code(Refusal::gateway_key_unknown).code ||
                           refusal.code == refusal_code(Refusal::bundle_altered).code;
  if (is_unproven && row->last_contact < now - refusal.age) return Health::waiting;
  return std::nullopt;
}

Html gateway_refusals(const FleetView& fleet, const GatewayDetails& details) {
  std::vector<PageRow> rows;
  for (const RecentRefusal& refusal : details.refusals) {
    const FleetRow* row = row_of_sender(refusal, fleet);
    if (row != nullptr && refusal.code == refusal_code(Refusal::device_unknown).code) continue;
    const std::optional<Health> severity = refusal_severity(refusal, row, fleet.now);
    std::string sender = row != nullptr ? row->label() : refusal.site;
    if (sender.empty()) sender = refusal.device ? "Unknown key " + to_hex(*refusal.device) : "Unknown sender";
    std::string cause =
        refusal.is_rejection
            ? fmt::format("rejected as {}", reason_phrase(reason_from_text(refusal.code).value_or(Reason::none)))
            : explain_refusal(refusal.code).problem;
    if (severity && !refusal.why.empty()) cause = refusal.why;
    const char* counting = refusal.is_rejection && refusal.count > 1 ? ", counting each attempt of each record" : "";
    const std::string when =
        fmt::format("{}{}, last {} ago", counted(refusal.count, "time"), counting, duration_text(refusal.age));
    const char* badge = refusal.is_rejection ? "rejected" : "refused";
    rows.push_back({sender, severity.value_or(Health::ok), severity ? badge : "ended", "",
                    Html::markup("{} {}", {html_sentence(cause), html_sentence(when)})});
  }
  return gateway_section("refusals", "Refusals since the start", std::move(rows));
}

}  // namespace

std::string gateway_page(const std::string& name, const GatewayStatus& status, const FleetView& fleet,
                         const GatewayDetails& details) {
  Html sections;
  for (const Html& section :
       {gateway_summary(status), gateway_targets(status, fleet),
        fleet_section(fleet, awaited_targets(status.targets, fleet)), gateway_claims(details),
        gateway_figures(status, details), gateway_transports(status, details), gateway_refusals(fleet, details)})
    sections += section;
  return page_document({name + " · holdfast gateway", name, HOLDFAST_VERSION, kGatewayPageRefresh, sections});
}

Html custody_sections(const GatewayStatus& status, const FleetView& fleet, const GatewayDetails& details) {
  Html sections;
  for (const Html& section : {fleet_section(fleet), gateway_claims(details), gateway_figures(status, details),
                              gateway_transports(status, details), gateway_refusals(fleet, details)})
    sections += section;
  return sections;
}

}  // namespace holdfast
