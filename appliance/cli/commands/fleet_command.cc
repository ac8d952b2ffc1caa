// `holdfast fleet`.

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <fnmatch.h>
#include <sched.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <memory>

#include "appliance/cli/tree/command_tree.h"
#include "appliance/cli/tree/gateway_config_option.h"
#include "appliance/cli/tree/time_option.h"
#include "appliance/gateway/fleet/balance_text.h"
#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/gateway/outbox/outbox_summary.h"
#include "appliance/gateway/refill/refill_targets.h"
#include "appliance/gateway/refill/request_views.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/control/control_client.h"
#include "appliance/service/status/refill_answer.h"
#include "appliance/service/status/status_text.h"
#include "appliance/service/status/uplink_text.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"
#include "crypto/text.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/encoding/utc_time.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

// The table omits these while no row has a value.
constexpr std::size_t kFirstBalanceColumn = 7, kLastBalanceColumn = 14;
constexpr std::size_t kGatewayKeyColumn = 17;

struct FleetCommandOptions {
  bool only_late = false, allows_faults = false;
  std::optional<std::string> complete, allow_late;
  std::vector<std::string> sites;
};
using GatewayKeyFiles = std::map<std::string, std::string>;  // by key id

TableLine fleet_cells(const FleetRow& row, Nanoseconds now) {
  TableLine cells(20, "-");
  cells[0] = row.label();
  cells[1] = fleet_state_text(row, now);
  if (row.last_contact) cells[2] = duration_text(now - *row.last_contact) + " ago";
  if (!row.gateway_key.empty()) cells[kGatewayKeyColumn] = row.gateway_key;
  cells[19] = fmt::format("{}", fmt::join(row.codes(), ", "));
  const SiteBalance& balance = row.balance;
  if (balance.complete_until)
    cells[3] = duration_text(std::max(now - *balance.complete_until, Nanoseconds(0))) + " ago";
  std::size_t column = kFirstBalanceColumn;
  for (const std::optional<std::uint64_t> records :
       {std::optional(balance.hub_waiting), std::optional(balance.hub_quarantined), balance.gone, balance.unaccounted,
        std::optional(balance.untrusted_times), std::optional<std::uint64_t>(row.outbox_waiting)})
    cells[column++] = records ? count_text(*records) : "-";
  if (row.messages_on_device > 0) cells[12] += " (" + count_text(row.messages_on_device) + " waiting on the device)";
  if (const auto since = row.kept_since()) cells[13] = duration_text(std::max(now - *since, Nanoseconds(0))) + " ago";
  if (!row.refills.empty()) {
    const RefillStatus& first = row.refills.front();
    cells[14] = fmt::format("{}, {}", refill_state_name(first.state), refill_progress_text(refill_json(first)));
  }
  if (!row.health) return cells;
  const DeviceHealth& health = *row.health;
  const std::uint64_t queued = health.backlog_records - row.unloaded;
  if (row.knows_backlog())
    cells[4] = count_text(queued) + (row.unloaded > 0 ? " (" + count_text(row.unloaded) + " unloaded)" : "");
  if (const auto oldest = row.oldest_age(now)) cells[5] = duration_text(*oldest);
  cells[6] = quarantine_text(health);
  cells[15] = bytes_text(health.disk_free_bytes);
  if (health.budget_left) cells[16] = billed_bytes_text(*health.budget_left);
  cells[18] = health.version;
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
  std::vector<TableLine> lines{{"site",        "state",           "last contact", "complete until", "queued",
                                "oldest",      "quarantine",      "hub waiting",  "hub quarantine", "gone",
                                "unaccounted", "untrusted times", "outbox",       "kept since",     "refill",
                                "disk free",   "budget left",     "gateway key",  "version",        "alerts"}};
  for (const FleetRow& row : view.rows) lines.push_back(fleet_cells(row, view.now));
  const auto remove_column = [&](std::size_t column) {
    for (TableLine& cells : lines) cells.erase(cells.begin() + static_cast<std::ptrdiff_t>(column));
  };
  if (!shows_keys) remove_column(kGatewayKeyColumn);
  for (std::size_t column = kLastBalanceColumn; column >= kFirstBalanceColumn; --column) {
    const auto is_empty = [column](const TableLine& cells) { return cells[column] == "0" || cells[column] == "-"; };
    if (std::all_of(lines.begin() + 1, lines.end(), is_empty)) remove_column(column);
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
  // The threads of libnats inherit this. They would otherwise preempt each other for every value in the bucket.
  const sched_param none{};
  (void)::sched_setscheduler(0, SCHED_BATCH, &none);
  Result<FleetView> view = read_fleet_store(place, members);
  if (view || view.error().kind != ErrorKind::not_found) return view;
  say("holdfast: " + view.error().text);
  return make_fleet_view(members, {}, system_clock().wall().since_1970);
}

// Without a spool that keeps records, the user needs no access to the state directory.
Result<void> add_stored_refills(const GatewayConfig& config, FleetView& view) {
  const OutboxOwnerScope owner(config.state_dir, kRequestsDirectory);
  const RequestStore store(config.state_dir);
  RequestsBySite all;
  Result<void> read = owner.result() ? store.refresh(all) : owner.result();
  const bool hub_keeps = config.takes_custody && config.spool.keep_delivered > Nanoseconds(0);
  if (read && hub_keeps) read = add_own_refills(view, custody_directory(config), config.appliance.site);
  const auto keeps = [](const FleetRow& row) { return row.health && row.health->refill; };
  add_site_refills(view, all, RefillTargets(config).required());
  if (read || (!hub_keeps && std::ranges::none_of(view.rows, keeps))) return {};
  return Error{ErrorKind::unavailable,
               fmt::format("cannot read the refills in {} ({}); run this as the gateway's user or with sudo",
                           config.state_dir, read.error().text)};
}

// A pattern that begins with `!` leaves sites out. One that selects nothing is an error, because it may be misspelt.
Result<void> select_sites(FleetView& view, std::span<const std::string> patterns) {
  if (patterns.empty()) return {};
  const auto matches = [](const std::string& pattern, const FleetRow& row) {
    return pattern == row.site || ::fnmatch(pattern.c_str(), row.site.c_str(), 0) == 0;
  };
  std::vector<std::string> wanted, unwanted;
  for (const std::string& pattern : patterns) {
    if (pattern.starts_with('!')) {
      unwanted.push_back(pattern.substr(1));
    } else if (std::ranges::any_of(view.rows, std::bind_front(matches, pattern))) {
      wanted.push_back(pattern);
    } else {
      return Error{ErrorKind::invalid, fmt::format("--site \"{}\" matches no site; `holdfast fleet` lists the sites",
                                                   escape_line(pattern))};
    }
  }
  std::erase_if(view.rows, [&](const FleetRow& row) {
    const auto has_row = [&](const std::string& pattern) { return matches(pattern, row); };
    return (!wanted.empty() && std::ranges::none_of(wanted, has_row)) || std::ranges::any_of(unwanted, has_row);
  });
  view.totals = totals_of(view.rows);
  return {};
}

// B12. False only if this gateway is known to accept no calls, and no other that shares its bucket has had one lately.
bool may_accept_calls(const GatewayConfig& config, const std::string& file, const FleetView& view) {
  constexpr Nanoseconds kRecentCall = std::chrono::minutes(20), kResponseLimit = std::chrono::seconds(10);
  if (!config.nats && !config.listener) return true;
  const std::string socket = config.control.socket.empty() ? default_gateway_socket(file) : config.control.socket;
  const Result<Json> status = ask_once(socket, "status", Json(), kResponseLimit);
  if (!status && status.error().kind != ErrorKind::not_found) return true;
  const auto receives = [](const Json& transport) { return transport["receiving"].flag(); };
  if (status && std::ranges::any_of((*status)["transports"].list(), receives)) return true;
  return fleet_options(config).place.server && std::ranges::any_of(view.rows, [&](const FleetRow& row) {
           return row.uses_link && view.now - row.last_contact.value_or(Nanoseconds(0)) < kRecentCall;
         });
}

struct CompleteQuestion {
  Nanoseconds until, allow_late;
  bool allows_faults, accepts_calls;

  bool cannot_call(const FleetRow& row) const { return row.uses_link && !accepts_calls; }
  bool allows(const FleetRow& row) const {
    if (!allows_faults) return row.is_excused(until, allow_late) && !cannot_call(row);
    return row.verdict(until) == SiteVerdict::late &&
           until - row.balance.complete_until.value_or(Nanoseconds(0)) < allow_late;
  }
  bool passes(const FleetRow& row) const { return row.is_complete(until) || allows(row); }
};

std::string completeness_text(const FleetView& view, const CompleteQuestion& question) {
  const auto paragraph = [](const std::string& title, const std::vector<std::string>& clauses) {
    std::string text = '\n' + escape_line(title) + '\n';
    for (const std::string& clause : clauses) text += "  " + escape_line(clause) + '\n';
    return clauses.empty() ? std::string() : text;
  };
  std::string missing, later, behind;
  std::vector<std::string> allowed;
  std::uint64_t complete = 0;
  for (const FleetRow& row : view.rows) {
    std::vector<std::string> clauses = incomplete_clauses(row, question.until);
    if (row.is_complete(question.until)) {
      complete += row.is_removed ? 0U : 1U;
      later += paragraph(row.label() + " is complete, but lacks later data", missing_clauses(row));
    } else if (question.allows(row)) {
      allowed.push_back(fmt::format("{}: {}", row.label(), fmt::join(clauses, "; ")));
    } else {
      if (question.allow_late > Nanoseconds(0) && !question.allows_faults &&
          row.verdict(question.until) == SiteVerdict::late) {
        std::ranges::copy(unexcused_clauses(row, question.until), std::back_inserter(clauses));
        if (question.cannot_call(row))
          clauses.emplace_back(
              "--allow-late does not excuse it while the gateway is stopped or accepts no calls; "
              "run `holdfast status` with this configuration");
      }
      (row.verdict(question.until) == SiteVerdict::missing ? missing : behind) += paragraph(row.label(), clauses);
    }
  }
  return fmt::format("{} of {} complete until {}\n{}{}{}{}", count_text(complete),
                     counted(view.totals.devices, "device"), wall_text(question.until.count()), missing, later, behind,
                     paragraph(counted(allowed.size(), "device") + " late, within --allow-late", allowed));
}

Json completeness_answer(FleetView view, Nanoseconds until, bool passes) {
  Json sites = json_list(view.rows, [until](const FleetRow& row) {
    return Json(Json::Fields{
        {"site", row.site}, {"fingerprint", row.fingerprint}, {"verdict", verdict_name(row.verdict(until))}});
  });
  std::erase_if(view.rows, [until](const FleetRow& row) { return row.is_complete(until); });
  Json answer = fleet_answer(view, until);
  answer.set("complete", passes);
  answer.set("sites", std::move(sites));
  return answer;
}

int show_incomplete(const CommonOptions& options, FleetView view, const CompleteQuestion& question) {
  const bool passes = view.totals.devices > 0 &&
                      std::ranges::all_of(view.rows, [&](const FleetRow& row) { return question.passes(row); });
  if (options.json) {
    put(escape_json(pretty_json_text(completeness_answer(std::move(view), question.until, passes))) + '\n');
  } else {
    put(completeness_text(view, question));
  }
  return passes ? kExitGood : kExitFailed;
}

int show_fleet(const CommonOptions& options, const FleetCommandOptions& own) {
  const auto until =
      own.complete ? parse_time_option(*own.complete, system_clock().wall().since_1970, PeriodEdge::end) : std::nullopt;
  if (own.complete && !until)
    return fail(
        {ErrorKind::invalid, fmt::format("--complete cannot use \"{}\"; give an age such as 24h, a local time such "
                                         "as \"2026-03-01 06:00\", or 2026-03-01T06:00:00Z",
                                         escape_line(*own.complete))},
        kExitUsage);
  const auto allow_late = parse_duration(own.allow_late.value_or("0s"));
  if (!allow_late)
    return fail({ErrorKind::invalid, fmt::format("--allow-late cannot use \"{}\"; give a duration such as 7d",
                                                 escape_line(own.allow_late.value_or("")))},
                kExitUsage);
  if (!guard_secrets()) return kExitFailed;
  const LoadedGatewayConfig loaded = load_gateway_config(options.config);
  if (!tell_findings(options.config, common_part(loaded))) return kExitUsage;
  const GatewayConfig& config = loaded.config;
  const auto members = read_fleet_members(config);
  if (!members) return fail(members.error(), kExitUsage);

  Result<FleetView> view = read_fleet(fleet_options(config).place, *members);
  if (!view) return fail(view.error(), kExitTemporary);
  OutboxSummary outbox(config.state_dir, system_clock());
  if (const OutboxOwnerScope owner(config.state_dir); owner.result()) outbox.refresh();
  outbox.add_to(*view);
  if (const Result<void> added = add_stored_refills(config, *view); !added) {
    if (until) return fail(added.error(), kExitTemporary);
    say("holdfast: " + added.error().text);
  }
  // A key may be removed only when no device of the whole fleet uses it.
  const std::string keys = until ? "" : gateway_keys_text(view->totals, config.key_files);
  const bool accepts_calls = !own.allow_late || may_accept_calls(config, options.config, *view);
  if (const auto selected = select_sites(*view, own.sites); !selected) return fail(selected.error(), kExitUsage);
  if (until) return show_incomplete(options, *std::move(view), {*until, *allow_late, own.allows_faults, accepts_calls});
  if (own.only_late) std::erase_if(view->rows, [](const FleetRow& row) { return row.state != FleetState::late; });
  if (options.json) {
    stream_fleet_answer(*view, [](std::string_view piece) { put(escape_json(piece)); });
    put("\n");
  } else {
    put(fleet_summary(view->totals) + '\n' + fleet_table(*view, !keys.empty()) + keys);
  }
  return view->totals.late > 0 ? kExitFailed : kExitGood;
}

}  // namespace

void add_fleet_command(CommandTree& tree) {
  CLI::App* command =
      tree.add_configured(tree.root(), "fleet", "List a gateway's devices, the worst first",
                          "  holdfast fleet\n  holdfast fleet -c gateway.toml --late --json\n"
                          "  holdfast fleet --complete 2d --allow-late 7d && ./weekly-report\n\n"
                          "Exit codes: 0 no device is late, 1 a device is late, 2 configuration error,\n"
                          "75 the fleet's bucket or file cannot be read. With --complete: 0 every site is\n"
                          "complete until TIME, or only as late as allowed, and otherwise 1.");
  default_to_gateway_config(*command);
  const auto own = std::make_shared<FleetCommandOptions>();
  CLI::Option* late = command->add_flag("--late", own->only_late, "List only devices that missed a contact");
  CLI::Option* complete = command
                              ->add_option_function<std::string>(
                                  "--complete", [&value = own->complete](const std::string& time) { value = time; },
                                  "List the sites that are incomplete at this time or age")
                              ->type_name("TIME")
                              ->excludes(late);
  CLI::Option* allow_late =
      command
          ->add_option_function<std::string>(
              "--allow-late", [&value = own->allow_late](const std::string& time) { value = time; },
              "Pass a site that is only behind by less than this")
          ->type_name("DURATION")
          ->needs(complete);
  command->add_flag("--allow-faults", own->allows_faults, "Also if a fault holds its data back")->needs(allow_late);
  command->add_option("--site", own->sites, "Select sites; !PATTERN leaves them out")->type_name("PATTERN");
  tree.add_json(command);
  tree.on_run(command, [&tree, own] { return show_fleet(gateway_options(tree), *own); });
}

}  // namespace holdfast
