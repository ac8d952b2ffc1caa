#include "appliance/gateway/outbox/outbox_directory.h"

#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "appliance/base/locked_file.h"
#include "appliance/gateway/outbox/outbox.h"
#include "spool/fs/posix_path.h"

namespace holdfast {

std::string outbox_path(const std::string& state_dir) {
  return state_dir + "/outbox";
}

Result<std::unique_ptr<FileSystem>> open_outbox_directory(const std::string& state_dir) {
  const std::string path = outbox_path(state_dir);
  if (::faccessat(AT_FDCWD, path.c_str(), F_OK, AT_EACCESS) != 0 && (errno == ENOENT || errno == ENOTDIR))
    return std::unique_ptr<FileSystem>();
  return open_state_directory(path);
}

Result<void> create_outbox_directory(const std::string& state_dir) {
  const std::string lock = outbox_path(state_dir) + '/' + kOutboxLock;
  const OutboxOwnerScope owner(state_dir);
  if (!owner.result()) return owner.result();
  HOLDFAST_TRY(check_may_change_outbox(state_dir));
  if (::access(lock.c_str(), F_OK) == 0) return {};
  const auto created = LockedFile::open(lock, FileKind::state);
  return created ? Result<void>() : created.error();
}

Result<void> check_may_change_outbox(const std::string& state_dir, const char* name) {
  const std::string path = state_dir + '/' + name;
  struct stat owner{};
  if (::stat(path.c_str(), &owner) != 0 && ::stat(state_dir.c_str(), &owner) != 0) return {};
  // A directory of root's that others may write to does not show who runs the gateway.
  if (owner.st_uid == 0 || owner.st_uid == ::geteuid()) return {};
  return Error{ErrorKind::invalid, "cannot change " + path +
                                       ", because its owner could not read this user's files; run the command as the "
                                       "gateway's user or with sudo"};
}

OutboxOwnerScope::OutboxOwnerScope(const std::string& state_dir, const char* name) : former_group_(::getegid()) {
  struct stat owner{};
  if (::geteuid() != 0 || ::stat(state_dir.c_str(), &owner) != 0) return;
  const std::string outbox = state_dir + '/' + name;
  if (owner.st_uid == 0 && ::lstat(outbox.c_str(), &owner) != 0) return;
  if (owner.st_uid == 0 && (::stat(outbox.c_str(), &owner) != 0 || owner.st_uid == 0)) return;
  // `chown USER` leaves root's group on the directory.
  if (const passwd* account = owner.st_gid == 0 ? ::getpwuid(owner.st_uid) : nullptr) owner.st_gid = account->pw_gid;
  former_groups_.resize(static_cast<std::size_t>(std::max(::getgroups(0, nullptr), 0)));
  has_switched_ = ::getgroups(static_cast<int>(former_groups_.size()), former_groups_.data()) >= 0 &&
                  ::setgroups(1, &owner.st_gid) == 0;
  if (!has_switched_ || ::setegid(owner.st_gid) != 0 || ::seteuid(owner.st_uid) != 0)
    result_ = Error{ErrorKind::io, "cannot act as the owner of " + state_dir + ": " + std::strerror(errno)};
}

OutboxOwnerScope::~OutboxOwnerScope() {
  if (!has_switched_) return;
  CHECK(::seteuid(0) == 0 && ::setegid(former_group_) == 0);
  CHECK(::setgroups(former_groups_.size(), former_groups_.data()) == 0);
}

}  // namespace holdfast
