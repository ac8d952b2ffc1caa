// The content of one file of an overlay: the start of a lower file, if any, and the blocks written over or after it.
// Threads: any.
#pragma once

#include <map>
#include <mutex>
#include <string>

#include "spool/fs/block_store.h"

namespace holdfast {

class OverlayContent {
 public:
  // `origin` is the lower file's path, or empty for a new file.
  OverlayContent(BlockStore& store, std::string origin, std::uint64_t size)
      : store_(store), origin_(std::move(origin)), origin_bytes_(size), size_(size) {}
  ~OverlayContent();
  OverlayContent(const OverlayContent&) = delete;
  OverlayContent& operator=(const OverlayContent&) = delete;

  const std::string& origin() const { return origin_; }
  std::uint64_t size() const;
  // As those of File. `lower` is the origin opened for reading, or null if there is none.
  Result<std::size_t> read_at(File* lower, std::uint64_t offset, std::span<std::uint8_t> out);
  Result<void> write_at(File* lower, std::uint64_t offset, ByteView bytes);
  Result<void> truncate(std::uint64_t size);

 private:
  Result<void> read_unchanged(File* lower, std::uint64_t offset, std::span<std::uint8_t> out) const;

  BlockStore& store_;
  const std::string origin_;
  mutable std::mutex mutex_;
  std::uint64_t origin_bytes_;  // that truncation has left
  std::uint64_t size_;
  std::map<std::uint64_t, BlockStore::Id> blocks_;  // by offset; zeros beyond size_
};

}  // namespace holdfast
