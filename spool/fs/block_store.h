// Temporary storage for blocks of 4 KiB: in memory up to a limit, and beyond that in a scratch file. Nothing is
// durable. Every failure is `io`, because the spool would tolerate `full` and continue with less data. Threads: any.
#pragma once

#include <array>
#include <memory>
#include <mutex>
#include <vector>

#include "spool/fs/file_system.h"

namespace holdfast {

class BlockStore {
 public:
  static constexpr std::size_t kBlockSize = 4096;
  using Block = std::array<std::uint8_t, kBlockSize>;
  enum class Id : std::size_t {};

  // `scratch` may be null.
  BlockStore(std::size_t memory_bytes, std::unique_ptr<File> scratch)
      : memory_blocks_(memory_bytes / kBlockSize), scratch_(std::move(scratch)) {}

  Result<Id> add(const Block& block);
  Result<void> write(Id id, const Block& block);
  Result<void> read(Id id, Block& block);
  void release(Id id);

 private:
  std::uint64_t scratch_offset(std::size_t number) const { return std::uint64_t{number - memory_blocks_} * kBlockSize; }

  const std::size_t memory_blocks_;
  const std::unique_ptr<File> scratch_;
  std::mutex mutex_;
  std::vector<std::unique_ptr<Block>> memory_;
  std::vector<Id> released_;
  std::size_t next_ = 0;
};

// A file without a name in $TMPDIR, /var/tmp or /tmp. Null if none of them is writable.
std::unique_ptr<File> open_scratch_file();

}  // namespace holdfast
