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

class OpenChunk {
 public:
  OpenChunk(std::uint64_t pack_id, std::shared_ptr<const DecodedChunk> decoded);

  // Of each member. The first call computes them, because only a search by id needs them all.
  const std::vector<RecordId>& ids(const Namer& namer) const;
  bool has_member(const RecordId& id, const Namer& namer) const;

  const ChunkKey key;
  const std::shared_ptr<const DecodedChunk> records;

 private:
  mutable std::once_flag has_ids_;
  mutable std::vector<RecordId> ids_;
};
using SharedChunk = std::shared_ptr<const OpenChunk>;

// The chunk at which one reader stands. It holds several only while their sequences interleave, as those of different
// routes and priorities do.
class ChunkCache {
 public:
  SharedChunk find(const ChunkKey& key) const;
  SharedChunk find(std::uint64_t pack_id, const RecordId& member, const Namer& namer) const;
  void add(const SharedChunk& chunk);
  void clear();

 private:
  mutable std::mutex mutex_;
  std::vector<SharedChunk> chunks_;  // in the order added
};

}  // namespace holdfast
