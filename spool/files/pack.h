// Finds frames in a pack from before format 5: several `put` frames, one after another (FORMAT.md, "Frame packs").
// A frame is found by its own header alone, so damage elsewhere in the pack does not hide it (R98).
// Threads: any.
#pragma once

#include <optional>

#include "crypto/frame.h"
#include "spool/fs/file_system.h"
#include "spool/index/pack_position.h"

namespace holdfast {

struct FrameInPack {
  FrameHeader header;
  std::size_t offset = 0;
};

// The first authentic `put` header with that id.
std::optional<FrameInPack> find_in_pack(ByteView pack, const RecordId& id, const Namer& namer);
// The first authentic `put` header of any record.
std::optional<FrameInPack> first_in_pack(ByteView pack, const Namer& namer);
// Reduces `pack` to that frame, or to as much of it as the pack contains.
void keep_only(const FrameInPack& frame, Bytes& pack);

// Reads `size` bytes. Blocks that the disk cannot read are returned as zeros.
Result<Bytes> read_readable_blocks(File& file, std::size_t size);

}  // namespace holdfast
