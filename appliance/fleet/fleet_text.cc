#include "appliance/fleet/fleet_text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <utility>

#include "appliance/fleet/alert_phrases.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

Json time_or_null(std::optional<Nanoseconds> time) {
  return time ? Json(format_time(time->count())) : Json();
}

Json fleet_row_answer(const FleetRow& row) {
  Json::Fields fields{{"site", row.site},
                      {"fingerprint", row.fingerprint},
                      {"state", fleet_state_name(row.state)},
                      {"late", row.state == FleetState::late},
                      {"last_contact", time_or_null(row.last_contact)},
                      {"expected_by", time_or_null(row.expected_by)},
                      {"reported_at", time_or_null(row.reported_at)}};
  append_health_fields(fields, row.health);
  Json answer(std::move(fields));
  if (!row.refused.empty()) answer.set("health", health_name(row.reported()));
  if (row.is_unknown()) answer.set("health", Json());
  answer.set("refused", json_list(row.refused));
  answer.set("unconfirmed", json_list(row.unconfirmed));
  answer.set("unloaded_records", row.health ? Json(row.unloaded) : Json());
  answer.set("gateway_key", row.gateway_key.empty() ? Json() : Json(row.gateway_key));
  return answer;
}

// The devices that one alert is about.
struct SiteList {
  static constexpr std::size_t kMostNamed = 3;

  void add(const FleetRow& row) {
    if (last == &row) return;
    last = &row;
    if (count++ < kMostNamed) named.push_back(row.site);
  }
  // "device a", "devices a and b", or "devices a, b, c and 5 more".
  std::string text() const {
    if (count == 1) return "device " + named.front();
    const bool has_more = count > named.size();
    return fmt::format("devices {} and {}", fmt::join(named.begin(), named.end() - (has_more ? 0 : 1), ", "),
                       has_more ? count_text(count - named.size()) + " more" : named.back());
  }

  std::vector<std::string> named;
  std::uint64_t count = 0;
  const FleetRow* last = nullptr;
};

}  // namespace

Json fleet_answer(const FleetView& view) {
  const FleetTotals& totals = view.totals;
  Json answer;
  answer.set("now", time_or_null(view.now));
  answer.set("totals", Json::Fields{{"devices", totals.devices},
                                    {"late", totals.late},
                                    {"alert", totals.alert},
                                    {"never_seen", totals.never_seen},
                                    {"ok", totals.ok},
                                    {"attention", totals.attention},
                                    {"waiting", totals.waiting},
                                    {"unknown", totals.unknown},
                                    {"backlog_records", totals.backlog_records},
                                    {"backlog_bytes", totals.backlog_bytes},
                                    {"quarantined", totals.quarantined},
                                    {"refused", totals.refused}});
  Json::Fields keys;
  keys.reserve(totals.gateway_keys.size());
  for (const auto& [key, devices] : totals.gateway_keys) keys.emplace_back(key.empty() ? "unknown" : key, devices);
  answer.set("gateway_keys", std::move(keys));
  answer.set("devices", json_list(view.rows, fleet_row_answer));
  return answer;
}

std::string fleet_summary(const FleetTotals& totals) {
  std::string text = fmt::format("{} device{}", count_text(totals.devices), totals.devices == 1 ? "" : "s");
  const char* separator = ": ";
  const std::uint64_t well = totals.alert + totals.ok - totals.attention - totals.waiting - totals.unknown;
  for (const auto& [count, words] :
       {std::pair{totals.late, "late"},
        std::pair{totals.attention, totals.attention == 1 ? "needs attention" : "need attention"},
        std::pair{totals.waiting, "waiting"}, std::pair{totals.unknown, "unknown"},
        std::pair{totals.never_seen, "never seen"}, std::pair{well, "ok"}}) {
    if (count > 0) text += fmt::format("{}{} {}", std::exchange(separator, ", "), count_text(count), words);
  }
  return text;
}

std::string fleet_state_text(const FleetRow& row, Nanoseconds now) {
  if (row.state == FleetState::late) return "late by " + duration_text(now - row.expected_by.value_or(now));
  if (row.is_unknown()) return "unknown";
  return row.state == FleetState::never_seen ? "never seen" : health_text(row.reported());
}

std::string quarantine_text(const DeviceHealth& health) {
  std::vector<std::string> reasons;
  reasons.reserve(health.quarantine_reasons.size());
  for (const auto& [reason, count] : health.quarantine_reasons) {
    const bool is_all = count == health.quarantined && health.quarantine_reasons.size() == 1;
    reasons.push_back(fmt::format("{}{}", is_all ? "" : count_text(count) + ' ', reason_text(reason)));
  }
  const std::string total = count_text(health.quarantined);
  return reasons.empty() ? total : fmt::format("{} ({})", total, fmt::join(reasons, ", "));
}

std::vector<Alert> fleet_alerts(const FleetView& view) {
  std::map<std::string_view, SiteList> refused;  // by the gateway's own codes
  SiteList held, late, failing;
  Health held_severity = Health::waiting;
  for (const FleetRow& row : view.rows) {
    for (const std::string& code : row.refused) {
      if (is_gateway_code(code)) {
        refused[code].add(row);
      } else {
        held.add(row);
        held_severity = std::max(held_severity, severity_of(code));
      }
    }
    if (row.state == FleetState::late) late.add(row);
    if (row.state == FleetState::alert && row.refused.empty() && row.reported() == Health::attention) failing.add(row);
  }
  std::vector<Alert> alerts;
  alerts.reserve(refused.size() + 3);
  for (const auto& [code, sites] : refused) {
    Alert& alert = alerts.emplace_back(explain_refusal(code));
    alert.code = "devices_refused";
    alert.problem = fmt::format("records of {} are refused: {}", sites.text(), alert.problem);
  }
  if (held.count > 0)
    alerts.push_back({kDevicesHeld, "", fmt::format("a target has not taken records of {}", held.text()),
                      "repair the target, and the records are sent again", held_severity});
  if (late.count > 0)
    alerts.push_back({"devices_late", "", fmt::format("{} {} late", late.text(), late.count == 1 ? "is" : "are"),
                      "check power and uplink, or unload a stick"});
  if (failing.count > 0)
    alerts.push_back({"devices_need_attention", "",
                      fmt::format("{} report{} a fault", failing.text(), failing.count == 1 ? "s" : ""),
                      "run `holdfast status` there, which gives the remedy"});
  return alerts;
}

}  // namespace holdfast
