#include "appliance/fleet/fleet_web.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "appliance/fleet/fleet_text.h"
#include "appliance/web/metric_set.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostRowsBytes = std::size_t{30} << 10;

const char* fleet_tone(const FleetRow& row) {
  if (row.state == FleetState::late) return health_name(Health::attention);
  return health_name(row.state == FleetState::never_seen ? Health::waiting : row.reported());
}

std::string reported_details(const DeviceHealth& health) {
  std::string text = count_text(health.backlog_records) + " queued";
  if (health.oldest_age) text += ", oldest " + duration_text(*health.oldest_age);
  if (health.quarantined > 0) text += fmt::format(" · {} in quarantine", count_text(health.quarantined));
  text += fmt::format(" · {} of disk free", bytes_text(health.disk_free_bytes));
  if (health.budget_left) text += fmt::format(" · {} of budget left", bytes_text(*health.budget_left));
  return text + " · version " + health.version;
}

Html fleet_item(const FleetRow& row, Nanoseconds now) {
  Html lines;
  const auto add = [&](const std::string& line) { lines += Html::markup("<small>{}</small>", {line}); };
  if (row.health && !row.health->holds.empty()) add(fmt::format("Alerts: {}", fmt::join(row.health->holds, ", ")));
  if (row.last_contact) {
    const bool expected = row.expected_by && row.state != FleetState::late;
    add(fmt::format("Last contact {} ago{}", duration_text(now - *row.last_contact),
                    expected ? " · next within " + duration_text(row.expected_by.value_or(now) - now) : ""));
  }
  if (row.health) add(reported_details(*row.health));
  return Html::markup(R"(<li><div class="head"><b>{}</b><span class="badge {}">{}</span></div>{}</li>)",
                      {row.site, fleet_tone(row), fleet_state_text(row, now), lines});
}

Html fleet_list(const FleetView& view) {
  Html items;
  std::uint64_t shown = 0;
  for (const FleetRow& row : view.rows) {
    const Html item = fleet_item(row, view.now);
    if (items.source().size() + item.source().size() > kMostRowsBytes) break;
    items += item;
    ++shown;
  }
  if (shown < view.totals.devices)
    items += Html::markup("<li><small>And {} more. <code>holdfast fleet</code> lists all.</small></li>",
                          {count_text(view.totals.devices - shown)});
  return Html::markup("<ul>{}</ul>", {items});
}

void add_fleet_row_metrics(MetricSet& out, const FleetRow& row, Nanoseconds now) {
  const MetricLabels labels{{"fingerprint", row.fingerprint}, {"site", row.site}};
  out.add("fleet_device_late", "Whether the device has missed the contact that it announced.",
          row.state == FleetState::late, labels);
  if (row.last_contact)
    out.add("fleet_device_contact_age_seconds", "Time since the device's last contact.",
            std::optional(std::max(now - *row.last_contact, Nanoseconds(0))), labels);
  if (!row.health) return;
  const DeviceHealth& health = *row.health;
  out.add("fleet_device_alerts", "Alerts in the device's last report.", std::uint64_t{health.holds.size()}, labels);
  out.add("fleet_device_backlog_records", "Records waiting at the device.", health.backlog_records, labels);
  out.add("fleet_device_oldest_age_seconds", "Age of the device's oldest record when it reported.",
          std::optional<Nanoseconds>(health.oldest_age), labels);
  out.add("fleet_device_disk_free_bytes", "Free space on the device.", health.disk_free_bytes, labels);
  if (health.budget_left)
    out.add("fleet_device_budget_left_bytes", "What is left of the device's budgets.", *health.budget_left, labels);
}

}  // namespace

Html fleet_section(const FleetView& view) {
  Html body = Html::markup("<p>{}</p>", {fleet_summary(view.totals)});
  if (!view.known) {
    body += Html::markup("<small>The fleet bucket has not been read yet.</small>");
  } else {
    const bool is_one = view.totals.backlog_records == 1;
    const char* caveat = view.current ? "" : " The fleet bucket cannot be read now, so this may be out of date.";
    body += Html::markup("<small>{} {} ({}) {} queued at the last reports.{}</small>{}",
                         {count_text(view.totals.backlog_records), is_one ? "record" : "records",
                          bytes_text(view.totals.backlog_bytes), is_one ? "was" : "were", caveat, fleet_list(view)});
  }
  return Html::markup(R"(<section id="fleet" class="rows" style="grid-column:1/-1"><h2>Fleet</h2>{}</section>)",
                      {body});
}

std::string fleet_metrics(const FleetView& view) {
  MetricSet out;
  const FleetTotals& totals = view.totals;
  out.add("fleet_up", "Whether this gateway follows the fleet bucket.", view.current);
  out.add("fleet_enrolled_devices", "Devices in the devices file.", totals.devices);
  if (!view.known) return out.text();
  for (const auto& [state, count] :
       {std::pair{FleetState::late, totals.late}, std::pair{FleetState::alert, totals.alert},
        std::pair{FleetState::never_seen, totals.never_seen}, std::pair{FleetState::ok, totals.ok}})
    out.add("fleet_devices", "Enrolled devices, by state.", count, {{"state", fleet_state_name(state)}});
  for (const auto& [health, count] :
       {std::pair{Health::attention, totals.attention}, std::pair{Health::waiting, totals.waiting}})
    out.add("fleet_unhealthy_devices", "Devices that are not late, by the state in their last report.", count,
            {{"state", health_name(health)}});
  out.add("fleet_backlog_records", "Records waiting at all devices.", totals.backlog_records);
  out.add("fleet_backlog_bytes", "Size of the records waiting at all devices.", totals.backlog_bytes);
  out.add("fleet_quarantine_records", "Records in quarantine at all devices.", totals.quarantined);
  for (const FleetRow& row : view.rows) add_fleet_row_metrics(out, row, view.now);
  return out.text();
}

}  // namespace holdfast
