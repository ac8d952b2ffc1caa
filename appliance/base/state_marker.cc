#include "appliance/base/state_marker.h"

#include <fmt/format.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cerrno>
#include <cstdint>
#include <cstring>

#include "appliance/base/locked_file.h"
#include "spool/fs/path.h"
#include "spool/fs/posix_path.h"

namespace holdfast {
namespace {

Result<void> write_state_note(const std::string& path, FileKind kind, std::string_view text) {
  const auto file = LockedFile::open(path, kind);
  return file ? file->replace(text) : file.error();
}

// A path that this user may not inspect is neither missing nor present.
bool is_path_missing(const std::string& path) {
  return ::access(path.c_str(), F_OK) != 0 && errno == ENOENT;
}

}  // namespace

Result<void> mark_state(const std::string& config_file, const std::string& state_dir, uid_t user, gid_t group) {
  const bool is_ready = ::mkdir(state_dir.c_str(), 0700) == 0
                            ? ::lchown(state_dir.c_str(), user, group) == 0 && sync_directory_of_file(state_dir)
                            : errno == EEXIST;
  if (!is_ready) return Error{ErrorKind::io, fmt::format("cannot create {}: {}", state_dir, std::strerror(errno))};
  HOLDFAST_TRY(write_state_note(state_dir + '/' + kStateInUseFile, FileKind::state, ""));
  return write_state_note(config_file + kStateMarkerSuffix, FileKind::configuration,
                          "While this file exists, holdfast does not start with an empty state directory.\n");
}

Result<void> check_state_is_present(const std::string& config_file, const std::string& directory, bool is_custody) {
  const std::string state_dir = is_custody ? parent_path(directory) : directory;
  const std::string in_use = state_dir + '/' + kStateInUseFile;
  if (::access((config_file + kStateMarkerSuffix).c_str(), F_OK) != 0 || !is_path_missing(in_use) ||
      !is_path_missing(directory + "/spool") || is_in_memory(state_dir))
    return {};
  return Error{ErrorKind::unavailable,
               fmt::format("the state directory {} is empty or missing, but this is not the first start; mount its "
                           "disk, or restore it. To begin anew without its records, create the empty file {}",
                           state_dir, in_use)};
}

bool is_in_memory(const std::string& path) {
  struct statfs about{};
  if (::statfs(path.c_str(), &about) != 0) return errno == ENOENT && path.size() > 1 && is_in_memory(parent_path(path));
  const auto type = static_cast<std::uint32_t>(about.f_type);
  return type == TMPFS_MAGIC || type == RAMFS_MAGIC;
}

}  // namespace holdfast
