#include "appliance/cli/sync/sync_user.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "appliance/cli/client/source_survey.h"
#include "appliance/cli/client/state_owner.h"
#include "appliance/service/config/key_file.h"
#include "appliance/service/config/service_unit.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

Error state_directory_error(const char* verb, const std::string& path) {
  return {ErrorKind::invalid, fmt::format("cannot {} {}: {}", verb, path, std::strerror(errno))};
}

std::optional<ServiceUser> user_that_runs(const CommandConfig& loaded) {
  const auto unit = unit_that_runs(loaded.file);
  return unit ? user_of_unit(*unit) : std::nullopt;
}

bool take_groups_of(const struct stat& owner, const CommandConfig& loaded) {
  if (const auto user = user_that_runs(loaded); user && user->id == owner.st_uid)
    return ::setgroups(user->groups.size(), user->groups.data()) == 0;
  const passwd* account = ::getpwuid(owner.st_uid);
  return (account != nullptr ? ::initgroups(account->pw_name, owner.st_gid) : ::setgroups(1, &owner.st_gid)) == 0;
}

// The child is not waited for, because a share can also delay its exit.
std::optional<Json> survey_in_child(const Config& config, Nanoseconds limit) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return std::nullopt;
  const Descriptor from_child(ends[0]);
  if (::fork() == 0) {
    const std::string survey = json_text(survey_sources(config, limit));
    const bool is_written = ::write(ends[1], survey.data(), survey.size()) >= 0;
    for (const int output : {STDOUT_FILENO, STDERR_FILENO, ends[1]}) ::close(output);
    ::_exit(is_written ? 0 : 1);
  }
  ::close(ends[1]);
  std::string text;
  std::array<char, 512> buffer{};
  const auto read_some = [&] { return ::read(from_child.get(), buffer.data(), buffer.size()); };
  for (ssize_t got = uninterrupted(read_some); got > 0; got = uninterrupted(read_some))
    text.append(buffer.data(), static_cast<std::size_t>(got));
  return parse_json(text);
}

}  // namespace

Json survey_before_user_switch(const Config& config, Nanoseconds limit) {
  const auto survey = ::geteuid() == 0 ? survey_in_child(config, limit) : std::nullopt;
  return survey ? *survey : survey_sources(config, limit);
}

Result<void> prepare_state_directory(const CommandConfig& loaded) {
  const std::string& path = loaded.config.appliance.state_dir;
  if (::mkdir(path.c_str(), 0700) != 0) return errno == EEXIST ? Result<void>() : state_directory_error("create", path);
  const Descriptor made(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  const Descriptor parent(made ? ::openat(made.get(), "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1);
  struct stat owner{};
  if (!parent || ::fstat(parent.get(), &owner) != 0) return state_directory_error("open", path);
  if (const auto user = user_that_runs(loaded)) {
    owner.st_uid = user->id;
    owner.st_gid = user->group;
  }
  if (::geteuid() == 0 && ::fchown(made.get(), owner.st_uid, owner.st_gid) != 0)
    return state_directory_error("set the owner of", path);
  if (::fsync(made.get()) != 0 || ::fsync(parent.get()) != 0) return state_directory_error("sync", path);
  return {};
}

Result<SecretKey> take_key_and_become_service_user(const CommandConfig& loaded, const std::string& key_file) {
  const Config& config = loaded.config;
  const std::string spool = spool_directory(config);
  struct stat owner{};
  if (::lstat(spool.c_str(), &owner) != 0 &&
      (errno != ENOENT || ::stat(config.appliance.state_dir.c_str(), &owner) != 0))
    return state_directory_error("access the spool at", spool);
  owner = trusted_spool_owner(config, owner);
  auto key = read_key(key_file.empty() ? config.key : KeyPlace{key_file, ""}, owner.st_uid);
  if (!key || ::geteuid() != 0 || owner.st_uid == 0) return key;
  if (!take_groups_of(owner, loaded) || ::setegid(owner.st_gid) != 0 || ::seteuid(owner.st_uid) != 0)
    return state_directory_error("switch to the owner of", spool);
  return key;
}

}  // namespace holdfast
