#include "appliance/cli/client/sync_locks.h"

#include <fcntl.h>
#include <sys/file.h>

#include <cerrno>

namespace holdfast {
namespace {

Result<Descriptor> lock_directory(const std::string& path, int operation) {
  Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (directory && ::flock(directory.get(), operation) != 0 && errno == EWOULDBLOCK)
    return Error{ErrorKind::unavailable, "another `holdfast sync` is running; wait for it to finish"};
  return directory;
}

}  // namespace

Result<Descriptor> lock_for_sync(const Config& config) {
  return lock_directory(config.appliance.state_dir, LOCK_EX | LOCK_NB);
}

bool sync_is_running(const Config& config) {
  return !lock_directory(config.appliance.state_dir, LOCK_SH | LOCK_NB).ok();
}

Descriptor request_spool(const Config& config) {
  auto locked = lock_directory(spool_directory(config), LOCK_SH | LOCK_NB);
  return locked ? std::move(*locked) : Descriptor(-1);
}

bool spool_is_requested(const Config& config) {
  return !lock_directory(spool_directory(config), LOCK_EX | LOCK_NB).ok();
}

}  // namespace holdfast
