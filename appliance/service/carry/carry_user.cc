#include "appliance/service/carry/carry_user.h"

#include <fmt/format.h>
#include <grp.h>
#include <pwd.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <vector>

#include "crypto/text.h"
#include "spool/base/error_code.h"

namespace holdfast {
namespace {

constexpr const char* kPackagedUser = "holdfast";  // in holdfast-gateway.service
constexpr int kMostUserGroups = 1024;

struct UserAccount {
  std::string name;
  FileUser ids;
  std::vector<gid_t> groups;
};

UserAccount account_from(const passwd& entry) {
  UserAccount account{entry.pw_name, {entry.pw_uid, entry.pw_gid}, std::vector<gid_t>(kMostUserGroups)};
  int count = kMostUserGroups;
  (void)::getgrouplist(account.name.c_str(), account.ids.group, account.groups.data(), &count);
  account.groups.resize(static_cast<std::size_t>(std::clamp(count, 0, kMostUserGroups)));
  return account;
}

// `group` is for a user without an account, as in a container.
UserAccount account_by_id(uid_t user, gid_t group) {
  const passwd* entry = ::getpwuid(user);
  return entry != nullptr ? account_from(*entry) : UserAccount{std::to_string(user), {user, group}, {group}};
}

std::optional<UserAccount> account_by_name(const std::string& name, gid_t group) {
  if (const passwd* entry = ::getpwnam(name.c_str())) return account_from(*entry);
  const auto user = parse_decimal<uid_t>(name);
  return user ? std::optional(account_by_id(*user, group)) : std::nullopt;
}

// Empty if several users may write to the directory, and nothing shows which of them runs the gateway.
std::optional<UserAccount> writer_of(const struct stat& directory) {
  const bool for_group = (directory.st_mode & S_IWGRP) != 0, for_all = (directory.st_mode & S_IWOTH) != 0;
  const bool of_root = directory.st_uid == 0;
  auto packaged = account_by_name(kPackagedUser, directory.st_gid);
  if (packaged && for_group && std::ranges::count(packaged->groups, directory.st_gid) > 0) return packaged;
  if (!of_root || !(for_group || for_all)) return account_by_id(directory.st_uid, directory.st_gid);
  if (packaged && for_all) return packaged;
  if (::geteuid() != 0) return account_by_id(::geteuid(), ::getegid());
  return std::nullopt;
}

// A private file or directory, such as a target creates, that belongs to somebody else. Empty if it finds none.
std::string private_entry_of_another(const std::string& directory, uid_t user) {
  constexpr int kMostExamined = 1000;
  std::error_code error;
  std::filesystem::directory_iterator entry(directory, error);
  for (int left = kMostExamined; left > 0 && !error && entry != end(entry); --left, entry.increment(error)) {
    struct stat info{};
    if (entry->path().filename() == "lost+found" || ::lstat(entry->path().c_str(), &info) != 0) continue;
    if (info.st_uid != user && (info.st_mode & (S_IRWXG | S_IRWXO)) == 0) return entry->path();
  }
  return {};
}

Error file_user_error(const std::string& text) {
  return coded_error(ErrorKind::invalid, "file_owner", text);
}

bool may_access_files_as(const UserAccount& account) {
  if (::geteuid() != 0 || ::setgroups(account.groups.size(), account.groups.data()) != 0) return false;
  // These calls report no errors. Each returns the previous id.
  access_files_as(account.ids);
  const auto user = static_cast<uid_t>(::setfsuid(::geteuid()));
  const auto group = static_cast<gid_t>(::setfsgid(::getegid()));
  return user == account.ids.user && group == account.ids.group;
}

}  // namespace

Result<std::optional<FileUser>> prepare_file_user(const Config& config, const std::string& named) {
  std::optional<UserAccount> found;
  if (!named.empty() && !account_by_name(named, 0)) return file_user_error("--user " + named + " is not a known user");
  for (const TargetConfig& target : config.targets) {
    const std::string path = target.traits().local_directory;
    struct stat directory{};
    if (path.empty() || ::stat(path.c_str(), &directory) != 0) continue;  // the target reports a missing directory
    auto account = named.empty() ? writer_of(directory) : account_by_name(named, directory.st_gid);
    if (!account)
      return file_user_error(fmt::format(
          "several users may write to {}, so it is unclear who must own the new files; name the user that the gateway "
          "runs as with --user",
          path));
    if (const std::string other = named.empty() ? private_entry_of_another(path, account->ids.user) : "";
        !other.empty())
      return file_user_error(fmt::format(
          "the gateway seems to run as {}, but {} belongs to another user; correct its owner, or name the gateway's "
          "user with --user",
          account->name, other));
    if (found && found->ids.user != account->ids.user)
      return file_user_error(fmt::format(
          "the targets' directories belong to different users, {} and {}; name the user that the gateway runs as with "
          "--user",
          found->name, account->name));
    found = std::move(account);
  }
  if (!found || found->ids.user == ::geteuid()) return std::optional<FileUser>();
  if (may_access_files_as(*found)) return std::optional(found->ids);
  return file_user_error(fmt::format(
      "the targets' files must belong to the gateway's user, {0}; run this with sudo or as {0}, or name the right user "
      "with --user",
      found->name));
}

std::optional<FileUser> writer_of_directory(const std::string& path) {
  struct stat directory{};
  const auto account = ::stat(path.c_str(), &directory) == 0 ? writer_of(directory) : std::nullopt;
  return account ? std::optional(account->ids) : std::nullopt;
}

Result<void> make_gateway_directory(const std::string& path, const std::string& named,
                                    const std::optional<FileUser>& found) {
  if (::geteuid() != 0) return {};
  std::vector<std::filesystem::path> missing;
  std::filesystem::path parent = path;
  struct stat existing{};
  for (; ::stat(parent.c_str(), &existing) != 0 && parent.has_relative_path(); parent = parent.parent_path()) {
    if (parent.has_filename()) missing.insert(missing.begin(), parent);
  }
  const auto account = named.empty() ? writer_of(existing) : account_by_name(named, existing.st_gid);
  const FileUser user = found.value_or(account ? account->ids : FileUser());
  for (const std::filesystem::path& directory : missing) {
    if (::mkdir(directory.c_str(), S_IRWXU) != 0 || ::lchown(directory.c_str(), user.user, user.group) != 0)
      return Error{ErrorKind::unavailable, fmt::format("cannot create {} for the gateway's user: {}; create it by hand",
                                                       directory.string(), std::strerror(errno))};
  }
  return {};
}

void access_files_as(const FileUser& user) {
  (void)::setfsgid(user.group);
  (void)::setfsuid(user.user);
}

}  // namespace holdfast
