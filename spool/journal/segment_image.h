// What the medium gives back of a segment of the journal. A block that it does not give back reads as zeros, and is
// then damage like any other; its neighbours are read without it (R64). Errors: `io`, when the medium does not answer.
// Threads: any.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <span>

#include "spool/fs/file_system.h"

namespace holdfast {

// Where blocks begin that read as zeros, because the medium does not give them back.
using UnreadableBlocks = std::set<std::size_t>;

// Memory that O_DIRECT can read into.
struct SegmentImage {
  struct Free {
    void operator()(std::uint8_t* freed) const;
  };
  explicit SegmentImage(std::size_t size);

  std::unique_ptr<std::uint8_t, Free> memory;
  std::span<std::uint8_t> bytes;
};

// As File::read_at. Where many are unreadable already, their neighbours go with them: each try may take seconds.
Result<std::size_t> read_around_bad_blocks(File& file, std::uint64_t offset, std::span<std::uint8_t> out,
                                           UnreadableBlocks& unreadable);

// These are no bad sectors any more: the medium is failing, or will answer again (R81).
bool is_much(const UnreadableBlocks& unreadable, std::uint64_t segment_bytes);

}  // namespace holdfast
