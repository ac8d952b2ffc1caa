// `holdfast check`, for a device's or a gateway's configuration.

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/cli/client/verbs.h"
#include "appliance/service/config/disk_limits.h"
#include "appliance/service/config/packaged_unit.h"
#include "appliance/service/config/service_check.h"
#include "appliance/service/config/source_files.h"
#include "appliance/service/config/surroundings.h"
#include "appliance/service/terminal/console.h"
#include "spool/fs/syncfs_support.h"

namespace holdfast {
namespace {

Json finding_fields(const Finding& finding) {
  return Json::Fields{{"line", finding.line}, {"key", finding.key}, {"text", finding.text}};
}

// An unreadable file is only a warning, until the unit's check finds an error about that key, which says more.
void add_check_findings(const Findings& findings, bool has_unit, LoadedConfig& loaded) {
  loaded.errors = findings.errors();
  loaded.errors_left_out = findings.left_out();
  for (Finding& warning : findings.warnings()) {
    const auto replaces = [&](const Finding& error) {
      return !warning.key.empty() && error.line == warning.line && error.key.starts_with(warning.key);
    };
    if (!has_unit || std::ranges::none_of(loaded.errors, replaces)) loaded.warnings.push_back(std::move(warning));
  }
}

std::string valid_config_text(const Config& config, bool is_gateway, std::size_t devices) {
  if (is_gateway)
    return fmt::format("valid gateway; devices {}, targets {}, routes {}{}", devices, config.targets.size(),
                       config.routes.size(), config.takes_custody ? "; with a spool" : "");
  return fmt::format("valid; sources {}, targets {}, routes {}{}", config.sources.size(), config.targets.size(),
                     config.routes.size(),
                     config.uplinks.empty() ? "" : fmt::format(", uplinks {}", config.uplinks.size()));
}

constexpr const char* kOldKernelNote =
    "before Linux 5.17, the spool and file targets sync each file separately, which is safe but slower, and wears "
    "flash storage more; use a newer kernel if you can";

}  // namespace

int check(const CommonOptions& options) {
  const std::optional<ServiceUnit> unit = unit_that_runs(options.config);
  TemporaryEnvironment environment;
  if (unit) adopt_unit_environment(*unit, options.config, environment);
  const ConfigFile file(options.config);
  AnyConfig loaded = file.load();
  std::size_t devices = 0;
  std::string user;
  if (loaded.ok()) {
    if (!guard_secrets()) return kExitTemporary;
    if (file.role() == ConfigRole::stateless_gateway && !options.key_file.empty())
      return fail({ErrorKind::invalid, "without [spool], a gateway has no spool key; leave out --key-file"},
                  kExitUsage);
    if (!options.key_file.empty()) {
      loaded.config.key = {options.key_file, ""};
    } else if (unit) {
      loaded.config.key = key_of_service(*unit, loaded.config.key);
    }
    Findings findings;
    const auto check_files = [&] {
      if (file.is_gateway()) {
        devices = check_gateway_files(loaded, findings);
        return;
      }
      check_surroundings(loaded.config, findings);
      for (const SourceConfig& source : loaded.config.sources) check_present_times(loaded.config, source, findings);
    };
    if (unit) {
      user = check_as_service(*unit, options.config, loaded, check_files, findings);
    } else {
      check_files();
      check_against_packaged_unit(options.config, findings);
    }
    add_check_findings(findings, unit.has_value(), loaded);
  }
  const std::string unit_name = unit ? unit->name() : "";
  const bool has_spool = loaded.ok() && file.role() != ConfigRole::stateless_gateway;
  const std::optional<std::string> on_mount = has_spool ? mount_note(loaded.config) : std::nullopt;
  if (options.json) {
    Json answer;
    answer.set("good", loaded.ok());
    answer.set("errors", json_list(loaded.errors, finding_fields));
    answer.set("warnings", json_list(loaded.warnings, finding_fields));
    if (unit) answer.set("unit", unit_name);
    if (!user.empty()) answer.set("user", user);
    if (!kernel_syncs_whole()) answer.set("note", kOldKernelNote);
    if (on_mount) answer.set("mount_note", *on_mount);
    put(pretty_json_text(answer) + '\n');
    return loaded.ok() ? kExitGood : kExitUsage;
  }
  tell_errors(options.config, loaded);
  for (const Finding& finding : loaded.warnings) say(finding_text(options.config, finding) + " (warning)");
  if (!loaded.ok()) return kExitUsage;
  put(fmt::format("{}: {}\n", options.config, valid_config_text(loaded.config, file.is_gateway(), devices)));
  if (!user.empty()) put(fmt::format("Checked as the user {}, with the settings of {}.\n", user, unit_name));
  if (!kernel_syncs_whole()) put(fmt::format("Note: {}.\n", kOldKernelNote));
  if (on_mount) put(fmt::format("Note: {}.\n", *on_mount));
  return kExitGood;
}

}  // namespace holdfast
