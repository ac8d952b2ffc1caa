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
  // Keeps the previous size if the directory cannot be inspected.
  void measure(FileSystem& fs, const std::string& path) {
    const auto about = fs.inspect(path);
    if (!about && about.error().kind != ErrorKind::not_found) return;
    // btrfs reports no blocks for a directory, but a size that grows with its names.
    const std::uint64_t bytes = about ? std::max(about->allocated, about->size) : 0;
    const std::lock_guard lock(mutex_);
    total_ += bytes - bytes_[path];
    bytes_[path] = bytes;
    if (!about) bytes_.erase(path);
  }

  std::uint64_t total() const { return total_; }
  // What is freed at least if all but `kept` directories are removed.
  std::uint64_t total_without(std::uint64_t kept) {
    const std::lock_guard lock(mutex_);
    std::uint64_t largest = 0;
    for (const auto& [path, bytes] : bytes_) largest = std::max(largest, bytes);
    return total_ - std::min(total_.load(), kept * largest);
  }

 private:
  std::mutex mutex_;
  std::map<std::string, std::uint64_t> bytes_;
  std::atomic<std::uint64_t> total_ = 0;
};

}  // namespace holdfast
