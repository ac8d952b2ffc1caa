#include "appliance/cli/client/clear_balance.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "appliance/fleet/balance_text.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/status/status_answer.h"
#include "appliance/terminal/terminal_text.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kClearReadLimit = std::chrono::seconds(30);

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

bool still_shows(const FleetView& after, const FleetView& cleared) {
  std::map<std::string_view, const SiteLosses*> before;
  for (const FleetRow& row : cleared.rows) before[row.fingerprint] = &row.balance.losses;
  return std::ranges::any_of(after.rows, [&](const FleetRow& row) {
    const SiteLosses& losses = *before.at(row.fingerprint);
    return std::ranges::find_first_of(row.balance.losses, losses) != row.balance.losses.end();
  });
}

}  // namespace

bool is_balance_alert(std::string_view code) {
  return std::ranges::any_of(kLossGroupAlerts, [code](std::string_view own) { return own == code; });
}

Result<Json::List> clear_balance(const GatewayConfig& config, std::string_view code, const std::string& site) {
  const Result<DeviceTable> table = DeviceTable::read(config.devices);
  if (!table) return table.error();
  std::vector<FleetMember> members = fleet_members(*table, config.fleet);
  std::erase_if(members, [&](const FleetMember& member) { return !site.empty() && member.site != site; });
  if (members.empty() && !site.empty())
    return Error{ErrorKind::invalid,
                 fmt::format("no device has the site \"{}\"; `holdfast fleet` lists the sites", escape_line(site))};
  const FleetPlace place = fleet_options(config).place;
  Result<FleetView> view = read_fleet_store(place, members);
  if (!view) return view.error().kind == ErrorKind::not_found ? Result<Json::List>(Json::List()) : view.error();
  if (balance_alerts(*view).empty()) return Json::List();
  HOLDFAST_TRY(write_clears(place, *view, code));
  const Result<FleetView> after = read_fleet_store(place, members);
  if (!after) return after.error();
  if (still_shows(*after, *view))
    return Error{ErrorKind::unavailable,
                 "cannot write the fleet view, so the alerts remain; run this as the gateway's user or with sudo, and "
                 "check the free space or the NATS server"};
  return alerts_answer(balance_alerts(*view), Nanoseconds(0)).list();
}

}  // namespace holdfast
