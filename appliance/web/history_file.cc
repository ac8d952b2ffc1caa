#include "appliance/web/history_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "spool/fs/posix_file.h"

namespace holdfast {

BacklogHistory load_history(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  Bytes bytes = BacklogHistory().encode();
  if (!file || ::read(file.get(), bytes.data(), bytes.size()) != std::ssize(bytes)) return {};
  return BacklogHistory::decode(bytes).value_or(BacklogHistory());
}

Result<void> save_history(const std::string& path, const BacklogHistory& history) {
  const Bytes bytes = history.encode();
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  const ssize_t written = file ? ::write(file.get(), bytes.data(), bytes.size()) : -1;
  if (written == std::ssize(bytes)) return {};
  return Error{ErrorKind::unavailable, "cannot write " + path + ": " + std::strerror(written < 0 ? errno : ENOSPC)};
}

}  // namespace holdfast
