#include "spool/fs/posix_path.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "spool/fs/posix_file.h"

namespace holdfast {

std::string directory_of_file(const std::string& path) {
  const std::filesystem::path parent = std::filesystem::path(path).parent_path();
  return parent.empty() ? "." : parent.string();
}

Result<std::unique_ptr<FileSystem>> open_directory_of_file(const std::string& path) {
  return open_posix_file_system(directory_of_file(path) + "/.");
}

bool sync_directory_of_file(const std::string& path) {
  const Descriptor directory(::open(directory_of_file(path).c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return directory && ::fsync(directory.get()) == 0;
}

bool write_to_descriptor(int file, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = uninterrupted([&] { return ::write(file, bytes.data(), bytes.size()); });
    if (written <= 0) return false;
    bytes.remove_prefix(static_cast<std::size_t>(written));
  }
  return true;
}

Result<void> set_owner_and_mode(const std::string& path, uid_t user, gid_t group, mode_t mode) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (file && ::fchown(file.get(), user, group) == 0 && ::fchmod(file.get(), mode) == 0 && ::fsync(file.get()) == 0)
    return {};
  return Error{ErrorKind::invalid, posix_error("set the owner of", path, errno, Effect::makes).text};
}

}  // namespace holdfast
