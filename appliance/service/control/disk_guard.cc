#include "appliance/service/control/disk_guard.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>

#include "forwarder/settings/quantity.h"
#include "spool/fs/file_system.h"

namespace holdfast {
namespace {

// Two readings of one file system's free space may differ by this much.
constexpr std::uint64_t kFreeSpaceNoise = std::uint64_t{1} << 20;

std::uint64_t keep_free(const Json& status) {
  return status["disk"]["keep_free_bytes"].count();
}

std::uint64_t available_bytes(const struct statvfs& disk) {
  return std::uint64_t{disk.f_bavail} * disk.f_frsize;
}

// Subvolumes of a btrfs and the layers of a container have different device numbers, but share their space.
bool shares_space(int file, const struct stat& about, const std::string& directory) {
  struct stat spool{};
  if (::stat(directory.c_str(), &spool) != 0) return false;
  if (spool.st_dev == about.st_dev) return true;
  struct statvfs one{};
  struct statvfs other{};
  if (::fstatvfs(file, &one) != 0 || ::statvfs(directory.c_str(), &other) != 0) return false;
  const std::uint64_t first = available_bytes(one), second = available_bytes(other);
  return one.f_blocks == other.f_blocks && std::max(first, second) - std::min(first, second) < kFreeSpaceNoise;
}

}  // namespace

DiskGuard::DiskGuard(int output, const Json& status) : directory_(status["spool_directory"].text()) {
  struct stat about{};
  if (::fstat(output, &about) != 0) return;
  if (S_ISREG(about.st_mode) || S_ISDIR(about.st_mode)) {
    if (shares_space(output, about, directory_)) kind_ = Kind::same_disk;
  } else if (S_ISFIFO(about.st_mode) && spare_now(status) > 0) {
    // A disk that is short already is the usual reason for an export, so that must not stop a pipe.
    kind_ = Kind::pipe;
    left_at_start_ = left_by_others(status);
  }
}

// Measured here, because the figure in the status lags behind the writes.
std::uint64_t DiskGuard::spare_now(const Json& status) const {
  struct statvfs disk{};
  if (::statvfs(directory_.c_str(), &disk) != 0) return 0;
  if (disk.f_files != 0 && disk.f_favail < status["disk"]["keep_free_inodes"].count()) return 0;
  return available_bytes(disk) - std::min(available_bytes(disk), keep_free(status));
}

// What the spool uses, and what is free.
std::uint64_t DiskGuard::left_by_others(const Json& status) const {
  struct statvfs disk{};
  return status["disk"]["used_bytes"].count() + (::statvfs(directory_.c_str(), &disk) == 0 ? available_bytes(disk) : 0);
}

std::optional<std::uint64_t> DiskGuard::spare_bytes(const Json& status) const {
  return kind_ == Kind::same_disk ? std::optional(spare_now(status)) : std::nullopt;
}

Result<void> DiskGuard::check(std::uint64_t bytes, const Json& status) const {
  if (!applies() || allocated(bytes) <= spare_now(status)) return {};
  if (kind_ == Kind::pipe && left_by_others(status) + kFreeSpaceNoise > left_at_start_) return {};
  return Error{ErrorKind::out_of_reach,
               fmt::format("{} the spool's disk, which must keep {} free (spool.min_free_bytes and a margin), or the "
                           "service would pause its intake or evict records; write to another disk",
                           kind_ == Kind::pipe ? "the pipe's reader or another program is filling"
                                               : "the output does not fit on",
                           bytes_text(keep_free(status)))};
}

}  // namespace holdfast
