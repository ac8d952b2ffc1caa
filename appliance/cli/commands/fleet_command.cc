// `holdfast fleet`.

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <memory>

#include "appliance/cli/tree/command_tree.h"
#include "appliance/cli/tree/gateway_config_option.h"
#include "appliance/config/gateway_config.h"
#include "appliance/fleet/fleet_text.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/status/uplink_text.h"
#include "appliance/terminal/console.h"
#include "appliance/terminal/terminal_text.h"
#include "crypto/text.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

constexpr std::size_t kGatewayKeyColumn = 8;
using GatewayKeyFiles = std::map<std::string, std::string>;  // by key id

TableLine fleet_cells(const FleetRow& row, Nanoseconds now) {
  TableLine cells(11, "-");
  cells[0] = row.label();
  cells[1] = fleet_state_text(row, now);
  if (row.last_contact) cells[2] = duration_text(now - *row.last_contact) + " ago";
  if (!row.gateway_key.empty()) cells[kGatewayKeyColumn] = row.gateway_key;
  cells[10] = fmt::format("{}", fmt::join(row.codes(), ", "));
  if (!row.health) return cells;
  const DeviceHealth& health = *row.health;
  const std::uint64_t queued = health.backlog_records - row.unloaded;
  if (row.knows_backlog())
    cells[3] = count_text(queued) + (row.unloaded > 0 ? " (" + count_text(row.unloaded) + " unloaded)" : "");
  if (const auto oldest = row.oldest_age(now)) cells[4] = duration_text(*oldest);
  cells[5] = quarantine_text(health);
  cells[6] = bytes_text(health.disk_free_bytes);
  if (health.budget_left) cells[7] = billed_bytes_text(*health.budget_left);
  cells[9] = health.version;
  return cells;
}

// The caller may lack the right to read a private key.
GatewayKeyFiles gateway_key_files(const std::vector<std::string>& paths) {
  GatewayKeyFiles files;
  for (const std::string& path : paths) {
    if (const auto pair = read_key_pair_file(path)) {
      files.emplace(to_hex(pair->public_key().id()), path);
    } else if (const auto key = read_public_key_file(path + ".pub")) {
      files.emplace(to_hex(key->id()), path);
    }
  }
  return files;
}

// Empty unless a rotation is under way.
std::string gateway_keys_text(const FleetTotals& totals, const std::vector<std::string>& paths) {
  const GatewayKeyFiles files = gateway_key_files(paths);
  std::map<std::string, std::uint64_t> keys = totals.gateway_keys;
  for (const auto& [key, path] : files) keys.try_emplace(key, 0);
  if (keys.size() - keys.count("") < 2) return "";
  std::string text = "\nDevices by gateway key:\n";
  for (const auto& [key, devices] : keys) {
    const auto file = files.find(key);
    const char* otherwise = key.empty() ? "keep all keys until these have made contact" : "no readable file has it";
    text += fmt::format("  {:<16}  {:>6}  {}\n", key.empty() ? "unknown" : key, count_text(devices),
                        file == files.end() ? otherwise : escape_line(file->second));
  }
  return text;
}

std::string fleet_table(const FleetView& view, bool shows_keys) {
  if (view.rows.empty()) return "";
  std::vector<TableLine> lines{{"site", "state", "last contact", "queued", "oldest", "quarantine", "disk free",
                                "budget left", "gateway key", "version", "alerts"}};
  for (const FleetRow& row : view.rows) lines.push_back(fleet_cells(row, view.now));
  for (TableLine& cells : lines) {
    if (!shows_keys) cells.erase(cells.begin() + kGatewayKeyColumn);
  }
  return '\n' + aligned_table(lines);
}

Result<std::vector<FleetMember>> read_fleet_members(const GatewayConfig& config) {
  const Result<DeviceTable> table = DeviceTable::read(config.devices);
  if (!table) return table.error();
  for (const Finding& problem : table->problems()) say(finding_text(config.devices, problem) + " (warning)");
  if (table->devices().empty())
    say(fmt::format("holdfast: {} lists no device, so the gateway refuses all bundles", config.devices));
  return fleet_members(*table, config.fleet);
}

Result<FleetView> read_fleet(const FleetPlace& place, std::span<const FleetMember> members) {
  Result<FleetView> view = read_fleet_store(place, members);
  if (view || view.error().kind != ErrorKind::not_found) return view;
  say("holdfast: " + view.error().text);
  return make_fleet_view(members, {}, system_clock().wall().since_1970);
}

int show_fleet(const CommonOptions& options, bool only_late) {
  if (!guard_secrets()) return kExitFailed;
  const LoadedGatewayConfig loaded = load_gateway_config(options.config);
  if (!tell_findings(options.config, common_part(loaded))) return kExitUsage;
  const GatewayConfig& config = loaded.config;
  const auto members = read_fleet_members(config);
  if (!members) return fail(members.error(), kExitUsage);

  Result<FleetView> view = read_fleet(fleet_options(config).place, *members);
  if (!view) return fail(view.error(), kExitTemporary);
  if (only_late) std::erase_if(view->rows, [](const FleetRow& row) { return row.state != FleetState::late; });
  const std::string keys = gateway_keys_text(view->totals, config.key_files);
  put(options.json ? escape_json(pretty_json_text(fleet_answer(*view))) + '\n'
                   : fleet_summary(view->totals) + '\n' + fleet_table(*view, !keys.empty()) + keys);
  return view->totals.late > 0 ? kExitFailed : kExitGood;
}

}  // namespace

void add_fleet_command(CommandTree& tree) {
  CLI::App* command =
      tree.add_configured(tree.root(), "fleet", "List a gateway's devices, the worst first",
                          "  holdfast fleet\n  holdfast fleet -c gateway.toml --late --json\n\n"
                          "Exit codes: 0 no device is late, 1 a device is late, 2 configuration error,\n"
                          "75 the fleet's bucket or file cannot be read.");
  default_to_gateway_config(*command);
  const auto only_late = std::make_shared<bool>(false);
  command->add_flag("--late", *only_late, "List only devices that missed a contact");
  tree.add_json(command);
  tree.on_run(command, [&tree, only_late] { return show_fleet(gateway_options(tree), *only_late); });
}

}  // namespace holdfast
