#include "appliance/cli/client/clear_balance.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <utility>

#include "appliance/gateway/fleet/balance_text.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/service/status/status_answer.h"
#include "appliance/service/terminal/terminal_text.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kClearReadLimit = std::chrono::seconds(30);
constexpr Nanoseconds kRetireWithin = std::chrono::minutes(15);  // of the last report

// Leaves in `view` only the losses that it clears. A loss that is noticed later stays.
Result<void> write_clears(const FleetPlace& place, FleetView& view, std::string_view code) {
  const auto store = open_fleet_store(place, true, nullptr);
  store->wait_until_read(kClearReadLimit);
  if (!store->is_read()) return Error{ErrorKind::unavailable, "cannot read the fleet view; run the command again"};
  for (FleetRow& row : view.rows) {
    std::erase_if(row.balance.losses, [code](const SiteLoss& loss) {
      return !code.empty() && kLossGroupAlerts.at(static_cast<std::size_t>(loss.group())) != code;
    });
    if (row.balance.losses.empty()) continue;
    ClearedAt cleared = store->find(row.fingerprint).balance.cleared;
    for (const SiteLoss& loss : row.balance.losses) {
      Nanoseconds& at = cleared.at(static_cast<std::size_t>(loss.group()));
      at = std::max(at, loss.noticed);
    }
    BalanceValue value = cleared_value(row.fingerprint, cleared);
    store->put({std::move(value.key), {}, std::move(value.text), true});
  }
  return {};
}

// Also clears under the removed keys of those sites. Otherwise their losses would return when a site is renamed.
Result<void> clear_removed_keys(const FleetPlace& place, std::vector<FleetMember> members, const FleetView& cleared,
                                std::string_view code) {
  std::set<std::string_view> sites;
  for (const FleetRow& row : cleared.rows) {
    if (!row.is_removed && !row.balance.losses.empty()) sites.insert(row.site);
  }
  for (FleetMember& member : members) member.site = member.key.fingerprint();
  Result<FleetView> renamed = read_fleet_store(place, members);
  if (!renamed) return renamed.error();
  std::erase_if(renamed->rows, [&](const FleetRow& row) { return !row.is_removed || !sites.contains(row.site); });
  return renamed->rows.empty() ? Result<void>() : write_clears(place, *renamed, code);
}

bool still_shows(const FleetView& after, const FleetView& cleared) {
  std::map<std::string_view, const SiteLosses*> before;
  for (const FleetRow& row : cleared.rows) before[row.fingerprint] = &row.balance.losses;
  return std::ranges::any_of(after.rows, [&](const FleetRow& row) {
    const auto losses = before.find(row.fingerprint);
    return losses != before.end() &&
           std::ranges::find_first_of(row.balance.losses, *losses->second) != row.balance.losses.end();
  });
}

}  // namespace

bool is_balance_alert(std::string_view code) {
  return std::ranges::any_of(kLossGroupAlerts, [code](std::string_view own) { return own == code; });
}

Result<Json::List> clear_balance(const GatewayConfig& config, std::string_view code, const std::string& site) {
  const Result<DeviceTable> table = DeviceTable::read(config.devices);
  if (!table) return table.error();
  const std::vector<FleetMember> members = fleet_members(*table, config.fleet);
  const FleetPlace place = fleet_options(config).place;
  Result<FleetView> view = read_fleet_store(place, members);
  if (!view && view.error().kind != ErrorKind::not_found) return view.error();
  if (!view) view = make_fleet_view(members, {}, Nanoseconds(0));
  std::erase_if(view->rows, [&](const FleetRow& row) { return !site.empty() && row.site != site; });
  if (view->rows.empty() && !site.empty())
    return Error{ErrorKind::invalid,
                 fmt::format("no device has the site \"{}\"; `holdfast fleet` lists the sites", escape_line(site))};
  if (balance_alerts(*view).empty()) return Json::List();
  HOLDFAST_TRY(write_clears(place, *view, code));
  HOLDFAST_TRY(clear_removed_keys(place, members, *view, code));
  const Result<FleetView> after = read_fleet_store(place, members);
  if (!after) return after.error();
  if (still_shows(*after, *view))
    return Error{ErrorKind::unavailable,
                 "cannot write the fleet view, so the alerts remain; run this as the gateway's user or with sudo, and "
                 "check the free space or the NATS server"};
  return alerts_answer(balance_alerts(*view), Nanoseconds(0)).list();
}

void note_retired(const GatewayConfig& config, std::span<const FleetRow> rows, Nanoseconds now) {
  std::unique_ptr<FleetStore> store;
  for (const FleetRow& row : rows) {
    if (!row.health || !row.health->totals || !row.reported_at) continue;
    // Not the time of its arrival, because a stick may be weeks old.
    const SpoolTotals& totals = *row.health->totals;
    const Nanoseconds made =
        totals.knows_time ? Nanoseconds(totals.made_at) : row.balance.complete_until.value_or(Nanoseconds(0));
    if (now - std::min(made, *row.reported_at) > kRetireWithin) continue;
    const bool is_empty = row.knows_backlog() && row.health->backlog_records == row.unloaded &&
                          row.health->quarantined == 0 && !totals.is_partial;
    // The note is a clear, which must hide nothing else.
    if (!is_empty || !row.balance.loss_codes().empty()) continue;
    if (!store) store = open_fleet_store(fleet_options(config).place, true, nullptr);
    store->wait_until_read(kClearReadLimit);
    if (!store->is_read()) return;
    ClearedAt cleared = store->find(row.fingerprint).balance.cleared;
    Nanoseconds& at = cleared.at(static_cast<std::size_t>(LossGroup::uncounted));
    at = std::max({at, now, *row.reported_at + Nanoseconds(1)});
    BalanceValue value = cleared_value(row.fingerprint, cleared);
    store->put({std::move(value.key), {}, std::move(value.text), true});
  }
}

}  // namespace holdfast
