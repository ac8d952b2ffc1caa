// Where a small record lies in the file that it shares with others (FORMAT.md, "Packs").
#pragma once

#include <cstddef>
#include <cstdint>

#include "spool/record/types.h"

namespace holdfast {

// Large enough to make the inode and the last block negligible. Small enough that a straggler keeps little alive.
inline constexpr std::size_t kPackBytes = std::size_t{32} << 10;
inline constexpr std::size_t kLargestPackedFrame = kPackBytes / 2;

// A hint for reading, and the unit of space accounting. The record's name remains the authority.
struct PackPosition {
  Sequence pack = 0;  // the sequence of the pack's first frame; 0 if the record has a file of its own
  std::uint32_t offset = 0;
  std::uint32_t pack_bytes = 0;  // needed only to add a row; 0 when read from the index

  bool is_packed() const { return pack != 0; }
};

}  // namespace holdfast
