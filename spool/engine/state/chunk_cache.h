// What is kept of chunks that were decrypted. A pack never changes and its id is never reused, so no entry can become
// wrong. Threads: any.
#pragma once

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "spool/files/pack_files.h"
#include "spool/pack/chunk_records.h"

namespace holdfast {

using ChunkKey = std::pair<std::uint64_t, std::uint32_t>;  // the pack's id and the chunk's offset

inline ChunkKey chunk_key(const PackPosition& position) {
  return {position.pack_id, position.offset};
}

struct OpenChunk {
  OpenChunk(std::uint64_t pack_id, std::shared_ptr<const DecodedChunk> decoded, const Namer& namer);

  ChunkKey key;
  std::shared_ptr<const DecodedChunk> records;
  std::vector<RecordId> ids;  // of each member
};
using SharedChunk = std::shared_ptr<const OpenChunk>;

// The chunk at which one reader stands. It holds several only while their sequences interleave, as those of different
// routes and priorities do.
class ChunkCache {
 public:
  SharedChunk find(const ChunkKey& key) const;
  SharedChunk find(std::uint64_t pack_id, const RecordId& member) const;
  void add(const SharedChunk& chunk);
  void clear();

 private:
  mutable std::mutex mutex_;
  std::vector<SharedChunk> chunks_;  // in the order added
};

}  // namespace holdfast
