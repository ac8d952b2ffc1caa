#include "appliance/cli/install/state_copy.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <map>
#include <utility>

namespace holdfast {
namespace {

namespace fs = std::filesystem;

using FirstCopies = std::map<std::pair<dev_t, ino_t>, fs::path>;

Error state_copy_error(const fs::path& from, const std::string& why) {
  return {ErrorKind::io, fmt::format("cannot copy {}: {}", from.string(), why)};
}

Result<void> copy_state_entry(const fs::path& from, const fs::path& to, uid_t user, gid_t group, FirstCopies& copies) {
  struct stat facts{};
  if (::lstat(from.c_str(), &facts) != 0) return state_copy_error(from, std::strerror(errno));
  if (S_ISSOCK(facts.st_mode)) return {};
  const bool is_directory = S_ISDIR(facts.st_mode);
  if (!is_directory && !S_ISREG(facts.st_mode))
    return state_copy_error(from, "it is a symbolic link or a special file; replace it with the real one");
  std::error_code error;
  const FirstCopies::key_type inode(facts.st_dev, facts.st_ino);
  if (is_directory) {
    fs::create_directory(to, error);
  } else if (const auto first = copies.find(inode); first != copies.end()) {
    fs::create_hard_link(first->second, to, error);
  } else {
    fs::copy_file(from, to, error);
    if (facts.st_nlink > 1) copies.emplace(inode, to);
  }
  if (error) return state_copy_error(from, error.message());
  const std::array<timespec, 2> times{facts.st_atim, facts.st_mtim};
  if (::chmod(to.c_str(), is_directory ? 0700 : 0600) != 0 || ::utimensat(AT_FDCWD, to.c_str(), times.data(), 0) != 0 ||
      ::chown(to.c_str(), user, group) != 0)
    return state_copy_error(from, std::strerror(errno));
  return {};
}

}  // namespace

Result<void> copy_state(const fs::path& from, const fs::path& to, uid_t user, gid_t group) {
  FirstCopies copies;
  std::error_code error;
  for (fs::recursive_directory_iterator entry(from, error), end; !error && entry != end; entry.increment(error)) {
    const fs::path name = entry->path().lexically_relative(from);
    // One belongs to the file system, and the other names the old control socket.
    if (name == "lost+found" || name.filename() == "control.path") {
      entry.disable_recursion_pending();
      continue;
    }
    HOLDFAST_TRY(copy_state_entry(entry->path(), to / name, user, group, copies));
  }
  if (error) return state_copy_error(from, error.message());
  return {};
}

}  // namespace holdfast
