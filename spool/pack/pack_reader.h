// Reads the chunks of a pack (spool/FORMAT.md, "Packs"). Damage is a result, and never an Error: errors are those of
// the file, other than `corrupt`. Repairs happen in memory. Threads: any.
#pragma once

#include <memory>
#include <vector>

#include "spool/format/keyring.h"
#include "spool/pack/chunk_records.h"
#include "spool/pack/pack_blocks.h"
#include "spool/record/reason.h"

namespace holdfast {

struct ChunkRead {
  std::shared_ptr<const DecodedChunk> chunk;  // null if it cannot be read
  Reason failure = Reason::none;              // then `damaged`, `unopenable` or `undecodable`
  bool repaired = false;                      // read_chunk() needed parity, so the pack should be rewritten
};

// Reads only the chunk's bytes. If they are damaged, it reads and repairs the whole pack.
Result<ChunkRead> read_chunk(File& file, std::uint64_t pack_id, std::uint32_t offset, const Keyring& keyring);

// Every chunk whose header survives, in order, including those behind a lost block. Needs no data key.
std::vector<ChunkHeader> find_chunks(const PackContent& content);
ChunkRead open_chunk(const PackContent& content, std::uint32_t offset, const Keyring& keyring);

}  // namespace holdfast
