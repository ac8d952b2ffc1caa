// `holdfast image prepare` and `holdfast image first-boot` (docs/guides/fleet/cloning.md).
#include <fcntl.h>
#include <fmt/format.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "appliance/base/locked_file.h"
#include "appliance/base/state_marker.h"
#include "appliance/base/systemd.h"
#include "appliance/cli/client/respondent.h"
#include "appliance/cli/setup/device_identity.h"
#include "appliance/cli/setup/state_entries.h"
#include "appliance/cli/tree/command_tree.h"
#include "appliance/intake/source_with_files.h"
#include "appliance/service/config/config.h"
#include "appliance/service/config/disk_limits.h"
#include "appliance/service/config/installation.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal.h"
#include "forwarder/settings/quantity.h"
#include "spool/fs/posix_file.h"
#include "spool/fs/posix_path.h"
#include "spool/stored_facts.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxImageSettings = std::size_t{1} << 20;  // above 256 subjects of the greatest length

constexpr int kMostLinksInARow = 8;  // ends a loop of links

Result<FilePlace> open_file_place(std::filesystem::path path) {
  std::error_code error;
  for (int links = 0; links < kMostLinksInARow && std::filesystem::is_symlink(path, error); ++links)
    path = path.parent_path() / std::filesystem::read_symlink(path, error);
  const std::filesystem::path parent = std::filesystem::canonical(path.parent_path(), error);
  if (error)
    return Error{ErrorKind::invalid, fmt::format("cannot use the directory of {}: {}; create it, or mount its disk",
                                                 path.string(), error.message())};
  auto directory = open_posix_file_system(parent);
  if (!directory) return directory.error();
  return FilePlace{std::move(*directory), path.filename(), parent};
}

bool place_is_taken(const FilePlace& place) {
  const auto found = place.directory->inspect(place.name);
  return found || found.error().kind != ErrorKind::not_found;
}

// Where a configuration keeps a device's identity. `image prepare` removes these files, and `image first-boot` creates
// them.
struct ImageLayout {
  IdentityFiles identity;
  FilePlace settings;      // "image", beside the configuration; holdfast-first-boot.service runs only if it exists
  FilePlace state_marker;  // see state_marker.h
  Descriptor lock;         // keeps out another image command
  Result<void> key_is_unsealed;  // otherwise no spool key may be removed or created
};

// Opens the spool as its owner, so that a refusal leaves no file of root's behind.
Result<Custody> open_if_empty(Config& config, const ImageLayout& layout) {
  if (const auto files = open_posix_file_system(spool_directory(config))) {
    // Counting the records must not rename the device.
    if (const auto site = stored_site(**files)) config.appliance.site = config.spool.site = *site;
  }
  const uid_t caller = ::geteuid();
  const gid_t callers_group = ::getegid();
  const auto key = take_key_and_become_owner(config, layout.identity.spool_key.path());
  if (!key) return within("cannot check that the spool is empty", key.error());
  auto custody = open_custody(config, *key);
  if (!custody) return within("cannot check that the spool is empty", custody.error());
  const auto audit = custody->spool->audit();
  HOLDFAST_TRY(custody->spool->close(system_clock().monotonic() + std::chrono::seconds(20)));
  if (!audit) return audit.error();
  if (audit->in_custody > 0 || audit->quarantined > 0)
    return Error{ErrorKind::exists,
                 fmt::format("the spool holds records ({} queued, {} quarantined), so nothing was removed; let the "
                             "service deliver them, or use `holdfast spool discard` and `holdfast quarantine drop`",
                             count_text(audit->in_custody), count_text(audit->quarantined))};
  if (::seteuid(caller) != 0 || ::setegid(callers_group) != 0)
    return Error{ErrorKind::invalid, "cannot switch back from the user who owns the spool"};
  return custody;
}

// Only holdfast's own names: the directory may also hold the operator's files.
Result<std::vector<FilePlace>> state_to_remove(const std::shared_ptr<FileSystem>& state, const std::string& path) {
  std::vector<FilePlace> places;
  if (!state) return places;
  std::error_code error;
  for (std::filesystem::directory_iterator file(path, error), end; file != end; file.increment(error)) {
    const std::string name = file->path().filename();
    const StateEntry* entry = find_state_entry(name);
    if (entry != nullptr && entry->in_image == InImage::dropped) places.push_back({state, name, path});
  }
  if (error) return Error{ErrorKind::invalid, fmt::format("cannot list {}: {}", path, error.message())};
  std::ranges::sort(places, {}, &FilePlace::name);
  return places;
}

// The site comes first, because the service does not start without it.
std::vector<FilePlace> identity_to_remove(const IdentityFiles& files) {
  std::vector<FilePlace> finished{files.site, files.spool_key};
  for (const FilePlace& key : files.device_keys)
    finished.insert(finished.end(), {key, key.with_suffix(kPublicKeySuffix), key.with_suffix(kEnrolmentSuffix)});
  std::vector<FilePlace> places;
  for (const FilePlace& place : finished) places.insert(places.end(), {place, place.with_suffix(kUnfinishedSuffix)});
  std::erase_if(places, [](const FilePlace& place) { return !place_is_taken(place); });
  return places;
}

Result<void> remove_durably(const FilePlace& place) {
  const Result<void> removed = unless_missing(place.directory->remove(place.name));
  if (!removed) return within(place.path(), removed.error());
  return place.directory->sync_directory("");
}

Result<void> remove_state_entry(const FilePlace& place) {
  std::error_code error;
  std::filesystem::remove_all(place.path(), error);
  if (error) return Error{ErrorKind::invalid, fmt::format("cannot remove {}: {}", place.path(), error.message())};
  return place.directory->sync_directory("");
}

// Follows symbolic links, also those whose target does not exist yet. `invalid` if the configuration does not suit an
// image. `unavailable` if another image command is running.
Result<ImageLayout> open_image_layout(const Config& config, const std::string& config_file) {
  const std::string site_file = site_file_of(config_file);
  if (site_file.empty())
    return Error{ErrorKind::invalid,
                 "every copy of " + config_file +
                     " would have the same site; in [appliance], replace site with site_file = \"site\""};
  std::error_code error;
  const std::filesystem::path directory = std::filesystem::absolute(config_file, error).parent_path();
  // The packaged unit loads a credential from beside the configuration.
  const bool credential = !config.key.credential.empty();
  const std::string spool_key = credential ? (directory / config.key.credential).string() : config.key.file;
  Result<void> unsealed;
  if (credential && std::filesystem::exists(spool_key + ".cred", error))
    unsealed = Error{ErrorKind::invalid, "the spool key is sealed in " + spool_key +
                                             ".cred, which an image must not contain; seal each device's key after "
                                             "its first boot"};

  std::vector<std::string> paths{directory / "image", site_file, spool_key,
                                 std::filesystem::absolute(config_file + kStateMarkerSuffix, error)};
  std::set<std::string> device_keys;
  for (const TargetConfig& target : config.targets) {
    if (const auto& bundles = target.traits().gateway) device_keys.insert(bundles->key_file);
  }
  paths.insert(paths.end(), device_keys.begin(), device_keys.end());
  std::vector<FilePlace> places;
  places.reserve(paths.size());
  std::set<std::string> used{std::filesystem::weakly_canonical(config_file, error)};
  for (const std::string& path : paths) {
    auto place = open_file_place(path);
    if (!place) return place.error();
    if (!used.insert(place->path()).second)
      return Error{ErrorKind::invalid, place->path() + " would be used for two purposes; name another file"};
    places.push_back(std::move(*place));
  }

  // The file, not its directory: `holdfast sync` locks the state directory, which may be the same.
  Descriptor lock(::open(config_file.c_str(), O_RDONLY | O_CLOEXEC));
  if (!lock || ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0)
    return Error{ErrorKind::unavailable, "another `holdfast image` command is running; wait for it to finish"};
  return ImageLayout{
      {places[1], places[2], {places.begin() + 4, places.end()}}, places[0], places[3], std::move(lock), unsealed};
}

// An empty `user` means "holdfast" if root calls and that user exists, and otherwise the caller.
Result<std::pair<uid_t, gid_t>> service_account(const std::string& user) {
  const uid_t caller = ::geteuid();
  const passwd* account = nullptr;
  if (!user.empty() || caller == 0) account = ::getpwnam(user.empty() ? "holdfast" : user.c_str());
  if (account == nullptr && !user.empty()) return Error{ErrorKind::invalid, "--user names no user of this system"};
  return account == nullptr ? std::pair(caller, ::getegid()) : std::pair(account->pw_uid, account->pw_gid);
}

// Gives that user what it must read.
Result<SetAccess> access_for_service(const Config& config, const std::string& user) {
  const auto account = service_account(user);
  if (!account) return account.error();
  const uid_t caller = ::geteuid(), service = account->first;
  const gid_t group = account->second;
  // systemd reads a credential as root.
  const uid_t spool_key_owner = config.key.credential.empty() ? service : caller;
  return SetAccess([=](const FilePlace& place, FileRole role) {
    if (role == FileRole::spool_key) return set_owner_and_mode(place.path(), spool_key_owner, group, 0600);
    const mode_t key_mode = service == caller ? 0600 : 0640;
    return set_owner_and_mode(place.path(), caller, group, role == FileRole::device_key ? key_mode : 0644);
  });
}

struct PrepareOptions {
  ImageSettings settings;
  bool dry_run = false;
  bool ask = false;  // on the terminal, before anything is removed
};

// `holdfast image prepare`: removes a system's site, keys and empty spool, so that it can be copied to many devices.
//
// It holds the spool's lock from counting the records until the spool is gone. The keys are removed only after the
// spool, and the settings that enable the first boot are written last. After an interruption, the service therefore
// either runs as before or refuses to start, and the command can be repeated.
//
// Returns the paths that were removed, or would be. `exists` if the spool holds records or the operator declines.
// `unavailable` if the service is running.
Result<std::vector<std::string>> prepare_image(Config config, const ImageLayout& layout,
                                               const PrepareOptions& options) {
  if (ControlClient::connect(config.control.socket).ok())
    return Error{ErrorKind::unavailable, "the service is running; stop it first (`systemctl stop holdfast`)"};
  const auto set_access = access_for_service(config, "");
  if (!set_access) return set_access.error();
  auto opened = open_state_directory(config.appliance.state_dir);
  if (!opened && opened.error().kind != ErrorKind::not_found) return opened.error();
  const std::shared_ptr<FileSystem> state = opened ? std::move(*opened) : nullptr;
  const FilePlace retired{state, kRetiredSpool, config.appliance.state_dir};

  std::optional<Custody> custody;
  if (state && place_is_taken({state, "spool"})) {
    auto empty = open_if_empty(config, layout);
    if (!empty) return empty.error();
    custody = std::move(*empty);
  }
  const auto listed = state_to_remove(state, config.appliance.state_dir);
  if (!listed) return listed.error();
  const std::vector<FilePlace>& state_files = *listed;
  const std::vector<FilePlace> identity_files = identity_to_remove(layout.identity);
  std::vector<std::string> paths;
  std::vector<const SourceWithFiles*> sources;
  for (const SourceConfig& source : config.sources) {
    if (source.files == nullptr || !state) continue;
    sources.push_back(source.files);
    std::ranges::move(source.files->stored_files(), std::back_inserter(paths));
  }
  for (const auto* places : {&state_files, &identity_files})
    std::ranges::transform(*places, std::back_inserter(paths), &FilePlace::path);
  if (options.dry_run) return paths;
  if (options.ask && !paths.empty() && !confirm(fmt::format("{}\nPermanently delete these?", fmt::join(paths, "\n"))))
    return Error{ErrorKind::exists, "nothing was removed"};

  HOLDFAST_TRY(remove_durably(layout.settings));
  HOLDFAST_TRY(remove_durably(layout.identity.site));
  HOLDFAST_TRY(remove_durably(layout.state_marker));
  for (const SourceWithFiles* source : sources) HOLDFAST_TRY(source->prepare_for_image());
  if (custody) {
    HOLDFAST_TRY(remove_state_entry(retired));
    HOLDFAST_TRY(state->rename("spool", retired.name, Rename::no_replace));
    HOLDFAST_TRY(state->sync_directory(""));
    custody.reset();
    HOLDFAST_TRY(remove_state_entry(retired));
  }
  for (const FilePlace& place : state_files) {
    if (place.name != "spool") HOLDFAST_TRY(remove_state_entry(place));
  }
  for (const FilePlace& place : identity_files) HOLDFAST_TRY(remove_durably(place));
  HOLDFAST_TRY(write_public_file(layout.settings, options.settings.text(), *set_access));
  return paths;
}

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
