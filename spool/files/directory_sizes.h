// The disk space of the record directories themselves. With packs, the names take up to half of a backlog's space, and
// ext4 frees it only with the directory.
// Threads: any.
#pragma once

#include <algorithm>
#include <atomic>
#include <map>
#include <mutex>
#include <string>

#include "spool/fs/file_system.h"

namespace holdfast {

class DirectorySizes {
 public:
  // Call it before the first measure().
  void set_file_system(const SpaceInfo& space) { size_factor_ = space.type == "btrfs" ? kBtrfsSizeFactor : 1; }

  // Keeps the previous size if the directory cannot be inspected.
  void measure(FileSystem& fs, const std::string& path) {
    const auto about = fs.inspect(path);
    if (!about && about.error().kind != ErrorKind::not_found) return;
    const std::uint64_t bytes = about ? std::max(about->allocated, about->size * size_factor_) : 0;
    const std::lock_guard lock(mutex_);
    total_ += bytes - bytes_[path];
    bytes_[path] = bytes;
    if (!about) bytes_.erase(path);
  }

  std::uint64_t total() const { return total_; }
  std::uint64_t size_of(const std::string& path) {
    const std::lock_guard lock(mutex_);
    const auto found = bytes_.find(path);
    return found == bytes_.end() ? 0 : found->second;
  }

 private:
  // btrfs reports no blocks for a directory, and 32 bytes of size for a short name. The name takes three items in a
  // tree that is stored twice by default, which is about 400 bytes.
  static constexpr std::uint64_t kBtrfsSizeFactor = 12;

  std::uint64_t size_factor_ = 1;
  std::mutex mutex_;
  std::map<std::string, std::uint64_t> bytes_;
  std::atomic<std::uint64_t> total_ = 0;
};

}  // namespace holdfast
