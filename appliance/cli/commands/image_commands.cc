// `holdfast image prepare` and `holdfast image first-boot` (docs/guides/fleet/cloning.md).

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <memory>

#include "appliance/base/state_marker.h"
#include "appliance/base/systemd.h"
#include "appliance/cli/commands/image_prepare.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/service/config/disk_limits.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxImageSettings = std::size_t{1} << 20;  // above 256 subjects of the greatest length

// An image has no site yet.
bool blocks_prepare(const Finding& error) {
  return error.key != "appliance.site_file";
}

// The first boot lacks the service's environment, so only the keys that it uses must be valid.
bool blocks_first_boot(const Finding& error) {
  constexpr std::string_view kUsed[] = {
      "", "appliance.state_dir", "spool.key_file", "spool.credential", "target.type", "target.key_file"};
  return std::ranges::count(kUsed, error.key) > 0;
}

std::optional<Config> image_config(const std::string& file, bool (*blocks)(const Finding&)) {
  LoadedConfig loaded = load_config(file);
  if (loaded.ok()) return std::move(loaded.config);
  std::erase_if(loaded.errors, [&](const Finding& error) { return !blocks(error); });
  if (!loaded.ok() || loaded.errors_left_out > 0) {
    tell_errors(file, loaded);
    return std::nullopt;
  }
  fit_limits_to_disk(loaded.config);  // load_config() does so only for a file without errors
  return std::move(loaded.config);
}

int run_image_prepare(const CommonOptions& common, PrepareOptions options) {
  if (const auto valid = options.settings.validate(); !valid) return fail(valid.error(), kExitUsage);
  const auto config = image_config(common.config, blocks_prepare);
  if (!config) return kExitUsage;
  if (!guard_secrets()) return kExitTemporary;
  const auto layout = open_image_layout(*config, common.config);
  if (!layout) return fail(layout.error(), exit_code(layout.error()));
  if (const auto& unsealed = layout->key_is_unsealed; !unsealed) return fail(unsealed.error(), kExitUsage);
  options.ask = !common.yes && can_confirm();
  const auto removed = prepare_image(*config, *layout, options);
  if (!removed) return fail(removed.error(), exit_code(removed.error()));
  if (common.json) {
    put(pretty_json_text(Json::Fields{{"removed", json_list(*removed)}, {"dry_run", options.dry_run}}) + '\n');
  } else {
    for (const std::string& path : *removed)
      put(fmt::format("{} {}\n", options.dry_run ? "would remove" : "removed", path));
  }
  if (options.dry_run) return kExitGood;
  tell_journal(fmt::format("image prepared uid={}", ::getuid()));
  say("Power off and copy the disk now. The next start of the service creates a site and keys,\n"
      "which all later copies would share.");
  return kExitGood;
}

Result<DeviceIdentity> first_boot(const Config& config, const std::string& config_file, const std::string& user) {
  const auto layout = open_image_layout(config, config_file);
  if (!layout) return layout.error();
  const auto text = read_file(*layout->settings.directory, layout->settings.name, kMaxImageSettings);
  if (!text && text.error().kind == ErrorKind::not_found)
    return Error{ErrorKind::invalid, layout->settings.path() +
                                         " does not exist, so this system may contain another device's keys; run "
                                         "`holdfast image prepare` first"};
  const auto settings = text ? ImageSettings::parse(as_text(*text)) : text.error();
  if (!settings) return within(layout->settings.path(), settings.error());

  // A new key would not open an existing spool, and the gateway would not know a new site.
  const std::string spool = spool_directory(config);
  if (::access(spool.c_str(), F_OK) == 0 || errno != ENOENT) {
    auto identity = read_identity_files(layout->identity, *settings);
    if (identity || identity.error().kind != ErrorKind::not_found) return identity;
    return Error{ErrorKind::not_found,
                 fmt::format("{}; nothing was created, because a spool exists at {}. Restore the file from backup",
                             identity.error().text, spool)};
  }
  HOLDFAST_TRY(layout->key_is_unsealed);
  const auto set_access = access_for_service(config, user);
  if (!set_access) return set_access.error();
  return create_identity(layout->identity, *settings, *set_access);
}

// Later boots must not mark a directory that has lost its disk. With a read-only /etc, the device goes without.
void mark_first_state(const Config& config, const std::string& config_file, const std::string& user) {
  if (::access((config_file + kStateMarkerSuffix).c_str(), F_OK) == 0) return;
  const auto account = service_account(user);
  const Result<void> marked =
      account ? mark_state(config_file, config.appliance.state_dir, account->first, account->second) : account.error();
  if (!marked) say("holdfast: warning: a lost state directory will pass for a first start: " + marked.error().text);
}

int run_image_first_boot(const CommonOptions& common, const std::string& user) {
  const auto config = image_config(common.config, blocks_first_boot);
  if (!config) return kExitUsage;
  if (!guard_secrets()) return kExitTemporary;
  const auto identity = first_boot(*config, common.config, user);
  if (!identity) return fail(identity.error(), exit_code(identity.error()));
  mark_first_state(*config, common.config, user);
  if (common.json) {
    const Json answer = Json::Fields{{"site", identity->site}, {"devices_lines", json_list(identity->enrolment_lines)}};
    put(pretty_json_text(answer) + '\n');
    return kExitGood;
  }
  say("site " + identity->site);
  for (const std::string& line : identity->enrolment_lines) put(line + '\n');
  return kExitGood;
}

}  // namespace

void add_image_commands(CommandTree& tree) {
  CLI::App& group = tree.add_group("image", "Build one disk image for many devices");
  const auto options = std::make_shared<PrepareOptions>();
  CLI::App* prepare = tree.add_configured(group, "prepare", "Remove this system's site, keys and empty spool",
                                          "  holdfast image prepare --prefix truck --subjects 'telemetry.>,alarm.*'\n\n"
                                          "Stop the service first. Nothing is removed if the spool holds a record.");
  prepare->add_option("--prefix", options->settings.prefix, "Start of each device's site")->capture_default_str();
  prepare
      ->add_option("--subjects", options->settings.subjects,
                   "Subjects in each line for the gateway's devices file,\nseparated by commas (default: >)")
      ->delimiter(',')
      ->allow_extra_args(false);
  prepare->add_flag("--dry-run", options->dry_run, "List the files without removing them");
  prepare->add_flag("-y,--yes", tree.common().yes, "Do not ask for confirmation on a terminal");
  tree.add_json(prepare);
  tree.on_run(prepare, [&tree, options] { return run_image_prepare(tree.common(), *options); });

  const auto user = std::make_shared<std::string>();
  CLI::App* boot = tree.add_configured(group, "first-boot", "Create the site and keys of a device from an image",
                                       "  holdfast image first-boot\n\n"
                                       "systemd runs this before the service. It replaces no site or key,\n"
                                       "and prints the line for the gateway's devices file.");
  boot->add_option("--user", *user, "The service's user (default: holdfast)");
  tree.add_json(boot);
  tree.on_run(boot, [&tree, user] { return run_image_first_boot(tree.common(), *user); });
}

}  // namespace holdfast
