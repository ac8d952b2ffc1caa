#include "appliance/outbox/outbox_directory.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "appliance/base/locked_file.h"
#include "appliance/outbox/outbox.h"
#include "spool/fs/posix_path.h"

namespace holdfast {

std::string outbox_path(const std::string& state_dir) {
  return state_dir + "/outbox";
}

Result<std::unique_ptr<FileSystem>> open_outbox_directory(const std::string& state_dir) {
  const std::string path = outbox_path(state_dir);
  if (::access(path.c_str(), F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR)) return std::unique_ptr<FileSystem>();
  return open_state_directory(path);
}

Result<void> create_outbox_directory(const std::string& state_dir) {
  const std::string lock = outbox_path(state_dir) + '/' + kOutboxLock;
  if (::access(lock.c_str(), F_OK) == 0) return {};
  const auto created = LockedFile::open(lock, FileKind::state);
  return created ? Result<void>() : created.error();
}

OutboxOwnerScope::OutboxOwnerScope(const std::string& state_dir) : former_group_(::getegid()) {
  struct stat owner{};
  if (::geteuid() != 0 || ::stat(outbox_path(state_dir).c_str(), &owner) != 0 || owner.st_uid == 0) return;
  has_switched_ = true;
  if (::setegid(owner.st_gid) != 0 || ::seteuid(owner.st_uid) != 0)
    result_ = Error{ErrorKind::io, std::string("cannot act as the owner of the outbox: ") + std::strerror(errno)};
}

OutboxOwnerScope::~OutboxOwnerScope() {
  if (has_switched_) CHECK(::seteuid(0) == 0 && ::setegid(former_group_) == 0);
}

}  // namespace holdfast
