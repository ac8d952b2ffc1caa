// The versions of kept files that a source has stored, in memory and in the state directory (FORMAT.md).
//
// A version survives a power loss once save() has succeeded. Threads: one.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <ranges>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "spool/fs/file_system.h"

namespace holdfast {

inline constexpr std::size_t kMostKeptVersions = 500'000;  // about 45 MiB of memory, and 27 MiB on disk
inline constexpr std::size_t kMostVersionsOfPath = 32;     // so that a file which often changes does not fill the list

struct KeptVersion {
  std::uint32_t number = 0;  // counts the versions of its path
  std::uint32_t head = 0;
  std::uint64_t size = 0;
  std::int64_t modified_ns = 0, changed_ns = 0;
  std::array<std::uint8_t, 16> digest{};  // zeros: unknown
  // Not saved.
  std::uint32_t order = 0;
  bool is_present = false;

  // It is the whole lines of a file that was still being written, so no file has its stamp.
  bool is_growing() const { return changed_ns == -1; }
};

class KeptList {
 public:
  // Does not touch the disk.
  KeptList(std::string state_dir, std::string_view source);
  // For a simulated disk. `files` is the state directory, and outlives this.
  KeptList(FileSystem& files, std::string_view source, std::size_t limit = kMostKeptVersions);

  // Changes no file, and skips damaged blocks. `not_found`: there is no list yet, and this one can be used.
  Result<void> load();
  // Requires load(). It writes only what has changed. After an error, it may be called again.
  Result<void> save();
  bool is_saved() const { return unsaved_.empty() && !must_rewrite_ && !must_sync_; }

  // Pairs whose second is a KeptVersion, in no order. Valid until the list changes.
  auto versions_of(std::string_view path) {
    const auto [first, last] = versions_.equal_range(key_of(path));
    return std::ranges::subrange(first, last);
  }
  // Null if the path has none.
  KeptVersion* latest_of(std::string_view path);
  // Replaces the version with the same number.
  void remember(std::string_view path, const KeptVersion& version);

  void mark_all_absent();
  // Forgets the oldest versions without `is_present`, up to a tenth of the limit. Returns their number.
  std::size_t forget_absent();

  std::size_t size() const { return versions_.size(); }
  std::size_t limit() const { return limit_; }
  std::size_t damaged_blocks() const { return damaged_blocks_; }
  const std::string& name() const { return name_; }

 private:
  using Versions = std::unordered_multimap<std::uint64_t, KeptVersion>;

  static std::uint64_t key_of(std::string_view path);
  Result<FileSystem*> directory();
  void insert(std::uint64_t key, KeptVersion version);
  bool read_block(ByteView block);
  std::vector<Versions::iterator> oldest_first();
  Result<void> rewrite(FileSystem& files);

  FileSystem* files_ = nullptr;
  std::unique_ptr<FileSystem> opened_;
  std::string state_dir_, name_;
  std::size_t limit_ = kMostKeptVersions;
  Versions versions_;
  std::uint32_t next_order_ = 0;
  Bytes unsaved_;          // entries
  std::uint64_t end_ = 0;  // of the file's last block
  std::size_t damaged_blocks_ = 0;
  bool must_rewrite_ = false, must_sync_ = false;
};

}  // namespace holdfast
