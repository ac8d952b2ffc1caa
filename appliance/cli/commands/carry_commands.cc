// `holdfast carry prepare`, `load`, `unload`, `list` and `remove`.

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <memory>

#include "appliance/cli/client/session.h"
#include "appliance/cli/client/source_survey.h"
#include "appliance/cli/client/spool_unload.h"
#include "appliance/cli/setup/init_plan.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/cli/tree/completion.h"
#include "appliance/cli/tree/gateway_config_option.h"
#include "appliance/gateway/devices/device_table.h"
#include "appliance/gateway/unload/stick_unloader.h"
#include "appliance/service/carry/stick_inventory.h"
#include "appliance/service/carry/stick_loader.h"
#include "appliance/service/config/any_config.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/control/disk_guard.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/progress_bar.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/bundle/key_files.h"
#include "forwarder/settings/quantity.h"

namespace holdfast {
namespace {

struct CarryArguments {
  std::string directory, max_size, user, older_than;
  LoadOptions load;
  StickRemoval removal;
};

// Without the service, Respondent turns root into the spool's owner, who may not write to a stick that root mounted.
// This keeps that identity for the spool, and the caller's for everything between two requests.
class SpoolIdentity {
 public:
  SpoolIdentity() = default;
  ~SpoolIdentity() { enter(); }  // the spool is closed afterwards
  SpoolIdentity(const SpoolIdentity&) = delete;
  SpoolIdentity& operator=(const SpoolIdentity&) = delete;

  Result<Json> ask(Respondent& respondent, const std::string& command, const Json& arguments) {
    enter();
    Result<Json> answer = respondent.ask(command, arguments);
    owner_ = ::geteuid();
    owner_group_ = ::getegid();
    if (owner_ != caller_) CHECK(::seteuid(caller_) == 0 && ::setegid(caller_group_) == 0);
    return answer;
  }

 private:
  void enter() const {
    if (owner_ != caller_) CHECK(::setegid(owner_group_) == 0 && ::seteuid(owner_) == 0);
  }

  const uid_t caller_ = ::geteuid();
  const gid_t caller_group_ = ::getegid();
  uid_t owner_ = caller_;
  gid_t owner_group_ = caller_group_;
};

// Calls `work` with a callback that shows one bar per phase.
template <typename Work>
CarryReport with_progress_bars(Work work) {
  std::unique_ptr<ProgressBar> bar;
  std::pair<std::string, std::uint64_t> phase;
  return work([&](std::string_view label, std::uint64_t done, std::uint64_t total) {
    if (phase.first != label || phase.second != total) {
      phase = {std::string(label), total};
      bar.reset();
      bar = std::make_unique<ProgressBar>(phase.first, total);
    }
    bar->update(done);
  });
}

std::string counted_field(const Json& fields, const char* name, std::string_view noun) {
  return counted(fields[name].count(), noun);
}

std::string load_summary(const Json& report) {
  std::string text;
  if (report["receipts"].count() > 0)
    text += fmt::format("Applied {}: {} delivered.\n", counted_field(report, "receipts", "receipt"),
                        counted_field(report, "delivered_records", "record"));
  if (report["loaded_bytes"].count() > 0) {
    const std::uint64_t part_bytes = report["loaded_part_bytes"].count();
    text += fmt::format("Loaded {}{} ({}).\n", counted_field(report, "loaded_records", "record"),
                        part_bytes > 0 ? ", with " + bytes_text(part_bytes) + " of large records in parts" : "",
                        bytes_text(report["loaded_bytes"].count()));
  } else if (report["safe_to_remove"].flag()) {
    text += "Loaded nothing.\n";
  }
  if (report["already_carried_records"].count() > 0)
    text += fmt::format("Skipped {} already on a stick. If that stick is lost, load with --again.\n",
                        counted_field(report, "already_carried_records", "record"));
  return text + left_at_sources_text(report["left_at_sources"]);
}

std::string unload_summary(const Json& report) {
  const char* verb = report["custody"].flag() ? "Stored" : "Delivered";
  std::string text;
  const std::uint64_t part_bytes = report["part_bytes"].count();
  if (part_bytes > 0) text += fmt::format("Received {} of large records in parts.\n", bytes_text(part_bytes));
  if (report["bundles"].count() + report["part_files"].count() > 0) {
    const bool any_bundle = report["bundles"].count() > 0, any_duplicate = report["duplicate_records"].count() > 0;
    text += fmt::format("{} {}{}{}. Take the stick back to the device for the receipts to count.\n", verb,
                        counted_field(report, "delivered_records", "record"),
                        any_bundle ? " from " + counted_field(report, "bundles", "bundle") : "",
                        any_duplicate ? ", including " + counted_field(report, "duplicate_records", "duplicate") : "");
  } else if (report["safe_to_remove"].flag()) {
    text += fmt::format("{} nothing.\n", verb);
  }
  if (report["already_unloaded_records"].count() > 0)
    text += fmt::format("Skipped {} that an earlier unload has finished.\n",
                        counted_field(report, "already_unloaded_records", "record"));
  if (report["files_left"].count() > 0)
    text += fmt::format("Kept {} of records on the stick.\n", counted_field(report, "files_left", "file"));
  if (report["claims"].count() > 0)
    text += fmt::format(
        "Found {} to be enrolled. See `holdfast gateway pending`, run `holdfast gateway accept`, and "
        "unload again.\n",
        counted_field(report, "claims", "request"));
  return text;
}

int print_carry_report(const CommonOptions& options, const CarryReport& report, std::string (*summary)(const Json&),
                       const Json& survey = Json()) {
  Json fields = report.json();
  if (!survey.is_null()) fields.set("left_at_sources", survey);
  if (options.json) {
    put(escape_json(pretty_json_text(fields)) + '\n');
    return report.exit_code();
  }
  put(summary(fields));
  for (const Json& finding : fields["findings"].list()) {
    const std::string& unit = finding["unit"].text();
    say(escape_line(
        fmt::format("{}{}: {}{}", finding["severity"].text() == "note" ? "" : "holdfast: ", finding["code"].text(),
                    unit.empty() ? "" : counted_field(finding, "count", unit) + ' ', finding["text"].text())));
  }
  if (fields["safe_to_remove"].flag()) put("The stick is safe to remove.\n");
  return report.exit_code();
}

int carry_prepare(const CommonOptions& options, const std::string& directory) {
  if (!guard_secrets()) return kExitTemporary;
  CarryReport report({});
  if (const auto made = Stick::prepare(directory)) {
    report.set_safe_to_remove();
  } else {
    report.add(made.error());
  }
  return print_carry_report(options, report, [](const Json& fields) -> std::string {
    return fields["safe_to_remove"].flag() ? "Prepared. On the device, run `holdfast carry load` with this stick.\n"
                                           : "";
  });
}

// On the spool's own disk, a load must not take the space that keeps records from being evicted. Without eviction it
// can only pause the intake, and a full spool needs the load in order to drain.
void limit_to_spare_space(const std::string& directory, const Config& config, const AskDevice& ask, LoadOptions& load) {
  if (config.spool.evict.empty()) return;
  const Descriptor opened(::open(directory.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  const auto answer = ask("status", Json::Fields());
  const Json status = answer ? *answer : Json();  // the load itself reports a failure
  const std::uint64_t spare = DiskGuard(opened.get(), status).spare_bytes(status).value_or(UINT64_MAX);
  load.limited_by_spool = spare != UINT64_MAX;
  load.max_bytes = spare;
}

int carry_load(const CommonOptions& options, const CarryArguments& arguments) {
  LoadOptions load = arguments.load;
  if (!arguments.max_size.empty()) {
    const auto bytes = parse_bytes(arguments.max_size);
    if (!bytes) return fail({ErrorKind::invalid, "--max-size " + size_problem(arguments.max_size)}, kExitUsage);
    load.max_bytes = *bytes;
  }
  (void)std::signal(SIGXFSZ, SIG_IGN);  // a limit on file size is like a full stick
  CarryReport report({});
  const auto load_records = [&](Respondent& respondent, const Config& config) {
    SpoolIdentity identity;
    const AskDevice ask = [&](const std::string& command, const Json& fields) {
      return identity.ask(respondent, command, fields);
    };
    if (arguments.max_size.empty()) limit_to_spare_space(arguments.directory, config, ask, load);
    report = with_progress_bars(
        [&](const CarryProgress& progress) { return load_stick(arguments.directory, ask, load, progress); });
    return true;
  };
  return with_respondent_and_survey(options, load_records, [&](const Json& survey) {
    return print_carry_report(options, report, load_summary, survey);
  });
}

int carry_unload(const CommonOptions& options, const CarryArguments& arguments) {
  const LoadedGatewayConfig loaded = load_gateway_config(options.config);
  if (!tell_findings(options.config, common_part(loaded))) return kExitUsage;
  if (!guard_secrets()) return kExitTemporary;
  (void)std::signal(SIGPIPE, SIG_IGN);
  CarryReport report({});
  // The stick can leave before a spool's records are delivered.
  const auto unload = [&](const OpenHubSpool& open_spool) {
    report = with_progress_bars([&](const CarryProgress& progress) {
      return unload_stick(arguments.directory, loaded.config, arguments.user, open_spool, progress);
    });
    if (!options.json) (void)print_carry_report(options, report, unload_summary);
  };
  if (!loaded.config.takes_custody) {
    unload({});
  } else if (const auto left = unload_into_spool(loaded.config, options, arguments.user, unload)) {
    for (const auto& [name, value] : left->fields()) report.set(name, value);
    if (!options.json) put(left_in_spool_text(*left));
  } else {
    const std::string text = "records may still wait in the gateway's spool: " + left.error().text;
    report.add(CarrySeverity::note, "delivery_unknown", text);
    if (!options.json) say("delivery_unknown: " + escape_line(text));
  }
  if (options.json) (void)print_carry_report(options, report, unload_summary);
  ::_exit(report.exit_code());  // a target's thread may hang
}

std::string carried_loads_text(const Json& answer) {
  std::string text;
  for (const Json& target : answer["targets"].list()) {
    text += fmt::format("{}: {} queued{}\n", target["name"].text(), counted_field(target, "waiting_records", "record"),
                        target["loads"].list().empty() ? ", none on a stick" : "");
    for (const Json& load : target["loads"].list()) {
      const std::chrono::seconds left(static_cast<std::int64_t>(load["resend_in_s"].count()));
      text += fmt::format(
          "  {}  {}{} without a receipt; {}\n", load["loaded_at"].text(), counted_field(load, "records", "record"),
          load["part_bytes"].count() > 0 ? " (" + bytes_text(load["part_bytes"].count()) + " in parts)" : "",
          load["overdue"].flag() ? "overdue, so the next load repeats them" : "repeated in " + duration_text(left));
    }
  }
  return text;
}

int carry_list(const CommonOptions& options) {
  return with_respondent(options, [&](Respondent& respondent, const Config&) {
    const auto answer = respondent.ask("carry list", Json());
    if (!answer) return fail(answer.error(), exit_code(answer.error()));
    put(options.json ? escape_json(pretty_json_text(*answer)) + '\n' : carried_loads_text(*answer));
    return kExitGood;
  });
}

// From a gateway's devices file or a device's own keys, as far as this user can read them.
void add_sites_of_config(const std::string& file, SitesByKey& sites) {
  const AnyConfig loaded = ConfigFile(file).load();
  if (!loaded.ok()) return;
  if (loaded.gateway) {
    const auto table = DeviceTable::read(loaded.gateway->devices);
    if (!table) return;
    for (const EnrolledDevice& device : table->devices()) sites[to_hex(device.key.id())] = device.site;
    return;
  }
  for (const TargetConfig& target : loaded.config.targets) {
    const auto& settings = target.traits().gateway;
    if (!settings) continue;
    if (const auto own = read_key_pair_file(settings->key_file))
      sites[to_hex(own->public_key().id())] = loaded.config.appliance.site;
  }
}

// Unless a configuration is named, the host may be a device, the hub or neither.
SitesByKey sites_known_here(CommandTree& tree) {
  SitesByKey sites;
  add_sites_of_config(tree.common().config, sites);
  if (!tree.named_config()) add_sites_of_config(std::string(kServiceConfigDirectory) + '/' + kGatewayConfigFile, sites);
  return sites;
}

std::string stick_files_table(const Json& report) {
  const Json::List& files = report["files"].list();
  if (files.empty()) return "";
  std::size_t width = std::string_view("site").size();
  for (const Json& file : files) width = std::max(width, escape_line(file["site"].text()).size());
  const auto line = [width](const std::string& site, const std::string& device, const std::string& size,
                            const std::string& modified, const std::string& name) {
    return fmt::format("{:{}}  {:16}  {:>8}  {:20}  {}\n", site, width, device, size, modified, name);
  };
  const auto or_dash = [](const Json& text) { return text.is_null() ? "-" : escape_line(text.text()); };
  std::string text = line("site", "device key id", "size", "written", "file");
  for (const Json& file : files)
    text += line(or_dash(file["site"]), or_dash(file["device"]), bytes_text(file["bytes"].count()),
                 file["modified_at"].text(), escape_line(file["name"].text()));
  return text;
}

std::string stick_files_total(const Json& report) {
  return fmt::format("{} ({})", counted(report["files"].list().size(), "file"), bytes_text(report["bytes"].count()));
}

int carry_list_stick(CommandTree& tree, const std::string& directory) {
  if (!guard_secrets()) return kExitTemporary;
  return print_carry_report(tree.common(), list_stick(directory, sites_known_here(tree)), [](const Json& report) {
    if (!report["findings"].list().empty()) return std::string();
    return stick_files_table(report) + stick_files_total(report) + " on the stick.\n";
  });
}

int carry_remove(CommandTree& tree, const CLI::App& command, const CarryArguments& arguments) {
  StickRemoval removal = arguments.removal;
  if (command.count("--older-than") > 0) {
    removal.older_than = parse_duration(arguments.older_than);
    if (!removal.older_than)
      return fail({ErrorKind::invalid, "--older-than " + duration_problem(arguments.older_than)}, kExitUsage);
  }
  if (command.count("--device") > 0 && removal.device.empty())
    return fail({ErrorKind::invalid, "--device is empty; give a key id or a site"}, kExitUsage);
  if (!guard_secrets()) return kExitTemporary;
  const CarryReport removed = remove_from_stick(arguments.directory, sites_known_here(tree), removal, system_clock());
  return print_carry_report(tree.common(), removed, [](const Json& report) {
    return fmt::format("{}{} {}.\n", stick_files_table(report), report["dry_run"].flag() ? "Would remove" : "Removed",
                       stick_files_total(report));
  });
}

}  // namespace

void add_carry_commands(CommandTree& tree) {
  CLI::App& group = tree.add_group("carry", "Deliver records by USB stick");
  const auto arguments = std::make_shared<CarryArguments>();
  const auto add = [&](const std::string& name, const std::string& what, const std::string& examples) {
    CLI::App* command = tree.add_configured(group, name, what, examples);
    tree.add_json(command);
    command->add_option("directory", arguments->directory, "Directory where the stick is mounted")
        ->type_name("DIR")
        ->required(name != "list");
    return command;
  };
  tree.on_run(add("prepare", "Mark a stick for carrying; formats nothing", "  holdfast carry prepare /media/stick"),
              [&tree, arguments] { return carry_prepare(tree.common(), arguments->directory); });
  CLI::App* load = add("load", "On a device: apply the stick's receipts, then load records",
                       "  holdfast carry load /media/stick\n  holdfast carry load /media/stick --again\n\n"
                       "Records stay on the device until their receipts come back.\n"
                       "Exit codes: 0 success, 1 damaged receipts, an unreliable stick or records that the\n"
                       "hub discarded, 2 usage error or not prepared, 75 the stick is full or cannot\n"
                       "be written.");
  load->add_flag("--again", arguments->load.again, "Also load records that are on another stick");
  load->add_option("--target", arguments->load.target, "Only this gateway target")->type_name(kTargetType);
  load->add_option("--max-size", arguments->max_size, "Write at most this much")->type_name("SIZE");
  tree.add_key_file(load);
  tree.on_run(load, [&tree, arguments] { return carry_load(tree.common(), *arguments); });
  CLI::App* unload = add("unload", "At the hub: deliver the stick's records and write receipts",
                         "  holdfast carry unload /media/stick\n  holdfast carry unload /media/stick -c hub.toml\n\n"
                         "Exit codes: 0 success, 1 refused or damaged bundles, 2 usage error or not\n"
                         "prepared, 75 records are left: unload again once the cause is fixed.");
  unload->add_option("--user", arguments->user, "User that the gateway runs as, for file targets")->type_name("USER");
  tree.add_key_file(unload);
  default_to_gateway_config(*unload);
  tree.on_run(unload, [&tree, arguments] { return carry_unload(gateway_options(tree), *arguments); });
  CLI::App* list = add("list", "List a stick's files, or a device's loads that await receipts",
                       "  holdfast carry list /media/stick\n  holdfast carry list");
  tree.add_key_file(list);
  tree.on_run(list, [&tree, arguments, list] {
    return list->count("directory") > 0 ? carry_list_stick(tree, arguments->directory) : carry_list(tree.common());
  });
  CLI::App* remove = add("remove", "Remove old files from a stick",
                         "  holdfast carry remove /media/stick --older-than 90d --dry-run\n"
                         "  holdfast carry remove /media/stick --device truck-07 --force\n\n"
                         "A file must match everything that is given. Devices keep their records until\n"
                         "the receipts arrive, and load them again after resend_after.");
  remove->add_option("files", arguments->removal.names, "Names that `carry list DIR` shows")->type_name("FILE");
  remove->add_option("--device", arguments->removal.device, "Only files of this key id or site")->type_name("DEVICE");
  remove->add_option("--older-than", arguments->older_than, "Only files written this long ago")->type_name("TIME");
  remove->add_flag("--force", arguments->removal.force, "Also remove files that hold records");
  remove->add_flag("--dry-run", arguments->removal.dry_run, "List the files without removing them");
  tree.on_run(remove, [&tree, arguments, remove] { return carry_remove(tree, *remove, *arguments); });
}

}  // namespace holdfast
