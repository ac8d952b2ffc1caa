#include "appliance/cli/setup/new_files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <iterator>

#include "appliance/service/config/key_file.h"
#include "spool/fs/posix_file.h"
#include "spool/fs/posix_path.h"

namespace holdfast {
namespace {

Result<void> sync_parent(const std::filesystem::path& path) {
  return sync_directory_of_file(path) ? Result<void>() : file_error("sync", path.parent_path());
}

}  // namespace

NewFiles::~NewFiles() {
  for (auto path = created_.rbegin(); path != created_.rend(); ++path) (void)std::remove(path->c_str());
}

Result<void> NewFiles::add_directory(const std::filesystem::path& path) {
  std::error_code ignored;
  if (!path.has_relative_path() || std::filesystem::is_directory(path, ignored)) return {};
  HOLDFAST_TRY(add_directory(path.parent_path()));
  if (::mkdir(path.c_str(), 0755) != 0) return file_error("create the directory", path);
  created_.push_back(path);
  return sync_parent(path);
}

Result<void> NewFiles::add_file(const std::filesystem::path& path, std::string_view content, mode_t mode) {
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode));
  if (!file) return file_error("create", path);
  created_.push_back(path);
  if (!write_to_descriptor(file.get(), content)) return file_error("write", path);
  if (::fsync(file.get()) != 0) return file_error("sync", path);
  return sync_parent(path);
}

Result<std::string> NewFiles::add_key(const std::filesystem::path& path) {
  auto id = make_key_file(path);
  if (!id) return Error{ErrorKind::io, id.error().text};
  created_.push_back(path);
  return id;
}

bool name_exists(const std::filesystem::path& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0;
}

bool has_content(const std::filesystem::path& path, std::string_view content) {
  std::error_code error;
  if (std::filesystem::file_size(path, error) != content.size() || error) return false;
  std::ifstream file(path, std::ios::binary);
  return std::equal(content.begin(), content.end(), std::istreambuf_iterator<char>(file), {});
}

Result<void> sync_existing_file(const std::filesystem::path& path) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file || ::fsync(file.get()) != 0) return file_error("sync", path);
  return sync_parent(path);
}

Result<void> set_owner_durably(const std::filesystem::path& path, uid_t user, gid_t group, mode_t mode) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file || ::fchown(file.get(), user, group) != 0 || ::fchmod(file.get(), mode) != 0 || ::fsync(file.get()) != 0)
    return file_error("set the owner of", path);
  return {};
}

Error file_error(const char* verb, const std::filesystem::path& path) {
  const std::string why = std::strerror(errno);
  return {ErrorKind::io, fmt::format("cannot {} {}: {}", verb, path.string(), why)};
}

}  // namespace holdfast
