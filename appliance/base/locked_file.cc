#include "appliance/base/locked_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <thread>

#include "spool/fs/path.h"
#include "spool/fs/posix_path.h"
#include "spool/fs/state_file.h"

namespace holdfast {
namespace {

constexpr auto kFileLockLimit = std::chrono::seconds(10);
constexpr auto kLogLockLimit = std::chrono::seconds(1);  // an append takes milliseconds
constexpr auto kFileLockPoll = std::chrono::milliseconds(5);
constexpr int kLockedFileFlags = O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
constexpr const char* kRunAsOwner = "; run the command as its owner or as root";

Error locked_file_error(const char* verb, const std::string& path) {
  const bool denied = errno == EACCES || errno == EPERM;
  return {ErrorKind::io,
          fmt::format("cannot {} {}: {}{}", verb, path, std::strerror(errno), denied ? kRunAsOwner : "")};
}

// The service's system call filter forbids chown(2), so it is called only to change something.
bool give_file_to(int file, const struct stat& owner) {
  struct stat now{};
  if (::fstat(file, &now) != 0) return false;
  return (now.st_uid == owner.st_uid && now.st_gid == owner.st_gid) || ::fchown(file, owner.st_uid, owner.st_gid) == 0;
}

// Does nothing for other users than root.
bool give_to_owner_of_parent(const Descriptor& file, const std::string& path) {
  struct stat parent{};
  return ::geteuid() != 0 ||
         (::stat(directory_of_file(path).c_str(), &parent) == 0 && give_file_to(file.get(), parent));
}

Result<void> make_state_directory_for(const std::string& path, mode_t mode) {
  const std::string directory = directory_of_file(path);
  std::error_code ignored;
  if (directory == path || std::filesystem::is_directory(directory, ignored)) return {};
  HOLDFAST_TRY(make_state_directory_for(directory, 0755));
  if (::mkdir(directory.c_str(), mode) != 0)
    return errno == EEXIST ? Result<void>() : locked_file_error("create", directory);
  const Descriptor made(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | kLockedFileFlags));
  if (!give_to_owner_of_parent(made, directory)) return locked_file_error("set the owner of", directory);
  return sync_directory_of_file(directory) ? Result<void>() : locked_file_error("sync the directory of", directory);
}

Result<void> create_file_if_missing(const std::string& path, FileKind kind) {
  if (::faccessat(AT_FDCWD, path.c_str(), F_OK, AT_SYMLINK_NOFOLLOW) == 0) return {};
  if (kind != FileKind::configuration) HOLDFAST_TRY(make_state_directory_for(path, 0700));
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | kLockedFileFlags, 0600));
  if (!file) return errno == EEXIST ? Result<void>() : locked_file_error("create", path);
  const bool ready =
      kind != FileKind::configuration ? give_to_owner_of_parent(file, path) : ::fchmod(file.get(), 0644) == 0;
  if (!ready) return locked_file_error("set the owner and mode of", path);
  return {};
}

Result<std::string> read_whole_descriptor(const Descriptor& file, const std::string& path, std::size_t max_bytes) {
  struct stat facts{};
  if (::fstat(file.get(), &facts) != 0) return locked_file_error("read", path);
  if (!S_ISREG(facts.st_mode)) return Error{ErrorKind::invalid, path + " is not a regular file"};
  if (static_cast<std::uint64_t>(facts.st_size) > max_bytes)
    return Error{ErrorKind::invalid, fmt::format("{} is larger than {} bytes", path, max_bytes)};
  std::string content(static_cast<std::size_t>(facts.st_size), '\0');
  for (std::size_t done = 0; done < content.size();) {
    const ssize_t got = uninterrupted(
        [&] { return ::pread(file.get(), &content[done], content.size() - done, static_cast<off_t>(done)); });
    if (got < 0) return locked_file_error("read", path);
    if (got == 0) content.resize(done);
    done += static_cast<std::size_t>(got);
  }
  return content;
}

}  // namespace

bool copy_file_access(int from, int to) {
  constexpr const char* kAccessList = "system.posix_acl_access";
  std::array<char, 4096> list{};
  const ssize_t size = ::fgetxattr(from, kAccessList, list.data(), list.size());
  struct stat facts{};
  if (::fstat(from, &facts) != 0) return false;
  const bool has_owner = give_file_to(to, facts);
  if (::fchmod(to, facts.st_mode & 0777) != 0) return false;
  if (size > 0 && ::fsetxattr(to, kAccessList, list.data(), static_cast<std::size_t>(size), 0) != 0) return false;
  return ::fsync(to) == 0 && has_owner;  // File::sync() need not store the owner
}

Result<LockedFile> LockedFile::open(const std::string& path, FileKind kind) {
  std::error_code error;
  std::string real = kind != FileKind::configuration ? path : std::filesystem::weakly_canonical(path, error).string();
  if (error) return Error{ErrorKind::io, fmt::format("cannot open {}: {}", path, error.message())};
  const auto deadline = std::chrono::steady_clock::now() + (kind == FileKind::log ? kLogLockLimit : kFileLockLimit);
  do {
    HOLDFAST_TRY(create_file_if_missing(real, kind));
    Descriptor file(::open(real.c_str(), (kind == FileKind::log ? O_RDWR | O_APPEND : O_RDONLY) | kLockedFileFlags));
    if (!file) return locked_file_error("open", path);
    if (::flock(file.get(), LOCK_EX | LOCK_NB) != 0) {
      if (errno != EWOULDBLOCK) return locked_file_error("lock", path);
      std::this_thread::sleep_for(kFileLockPoll);
      continue;
    }
    // The previous holder of the lock may have replaced the file.
    struct stat locked{};
    struct stat named{};
    if (::fstat(file.get(), &locked) == 0 && ::stat(real.c_str(), &named) == 0 && locked.st_ino == named.st_ino)
      return LockedFile(std::move(real), std::move(file));
  } while (std::chrono::steady_clock::now() < deadline);
  return Error{ErrorKind::unavailable, "another process has locked " + path + "; try again"};
}

Result<std::string> LockedFile::read(std::size_t max_bytes) const {
  return read_whole_descriptor(file_, path_, max_bytes);
}

Result<void> LockedFile::replace(std::string_view content) const {
  const auto fill = [&](File& file) -> Result<void> {
    if (copy_file_access(file_.get(), descriptor_of(file))) return file.write_at(0, as_bytes(content));
    return posix_error("keep", "its owner and mode", errno, Effect::makes);
  };
  const auto directory = open_directory_of_file(path_);
  const Result<void> done =
      directory ? replace_file(**directory, last_name(path_), fill, FileSync::content_and_name, ".unfinished")
                : directory.error();
  if (done) return {};
  const char* advice = done.error().kind == ErrorKind::invalid ? kRunAsOwner : "";
  return Error{ErrorKind::io, fmt::format("cannot replace {}: {}{}", path_, done.error().text, advice)};
}

Result<std::string> read_state_file(const std::string& path, std::size_t max_bytes) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | kLockedFileFlags));
  if (file) return read_whole_descriptor(file, path, max_bytes);
  if (errno == ENOENT) return std::string();
  return locked_file_error("open", path);
}

Result<std::unique_ptr<FileSystem>> open_state_directory(const std::string& path) {
  return open_posix_file_system(path + "/.");
}

}  // namespace holdfast
