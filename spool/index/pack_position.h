// Where a record lies in the file that it shares with others (FORMAT.md, "Packs").
#pragma once

#include <cstddef>
#include <cstdint>

#include "spool/record/types.h"

namespace holdfast {

// The largest size of a frame pack, as written before format 5.
inline constexpr std::size_t kPackBytes = std::size_t{32} << 10;

// A record is a frame in an old pack, a member of a pack of chunks, or neither: then it has a file of its own.
struct PackPosition {
  Sequence pack = 0;               // of an old pack: the sequence of its first frame
  std::uint32_t offset = 0;        // of the frame, or of the member's chunk
  std::uint32_t pack_bytes = 0;    // needed only to add a pack; 0 when read from the index
  std::uint64_t pack_id = 0;       // of a pack of chunks; never 0 there
  std::uint16_t member = 0;        // counted from 0 in the chunk
  std::uint16_t pack_members = 0;  // in the whole pack, removed ones included; as pack_bytes

  bool is_packed() const { return pack != 0; }
  bool is_member() const { return pack_id != 0; }
  bool operator==(const PackPosition&) const = default;
};

}  // namespace holdfast
