#include "appliance/cli/commands/image_layout.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <set>

#include "appliance/base/state_marker.h"
#include "appliance/service/config/installation.h"
#include "spool/fs/posix_path.h"

namespace holdfast {
namespace {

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

}  // namespace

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

Result<std::pair<uid_t, gid_t>> service_account(const std::string& user) {
  const uid_t caller = ::geteuid();
  const passwd* account = nullptr;
  if (!user.empty() || caller == 0) account = ::getpwnam(user.empty() ? "holdfast" : user.c_str());
  if (account == nullptr && !user.empty()) return Error{ErrorKind::invalid, "--user names no user of this system"};
  return account == nullptr ? std::pair(caller, ::getegid()) : std::pair(account->pw_uid, account->pw_gid);
}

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

}  // namespace holdfast
