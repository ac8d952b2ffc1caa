#include "spool/engine/state/chunk_cache.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::size_t kMaxCachedChunks = 64, kMaxCachedChunkBytes = std::size_t{2} << 20;

}  // namespace

OpenChunk::OpenChunk(std::uint64_t pack_id, std::shared_ptr<const DecodedChunk> decoded)
    : key(pack_id, decoded->header().offset), records(std::move(decoded)) {}

const std::vector<RecordId>& OpenChunk::ids(const Namer& namer) const {
  std::call_once(has_ids_, [&] {
    ids_.resize(records->size());
    for (std::size_t member = 0; member < ids_.size(); ++member) ids_[member] = records->id(member, namer);
  });
  return ids_;
}

bool OpenChunk::has_member(const RecordId& id, const Namer& namer) const {
  return std::ranges::count(ids(namer), id) > 0;
}

SharedChunk ChunkCache::find(const ChunkKey& key) const {
  const std::lock_guard lock(mutex_);
  const auto found = std::ranges::find(chunks_, key, &OpenChunk::key);
  return found == chunks_.end() ? nullptr : *found;
}

SharedChunk ChunkCache::find(std::uint64_t pack_id, const RecordId& member, const Namer& namer) const {
  const std::lock_guard lock(mutex_);
  for (const SharedChunk& chunk : chunks_) {
    if (chunk->key.first == pack_id && chunk->has_member(member, namer)) return chunk;
  }
  return nullptr;
}

void ChunkCache::add(const SharedChunk& chunk) {
  const std::lock_guard lock(mutex_);
  std::erase_if(chunks_, [&](const SharedChunk& other) {
    return other->records->sequence(other->records->size() - 1) < chunk->records->sequence(0);
  });
  std::size_t bytes = chunk->records->memory_bytes();
  for (const SharedChunk& other : chunks_) bytes += other->records->memory_bytes();
  while (!chunks_.empty() && (chunks_.size() >= kMaxCachedChunks || bytes > kMaxCachedChunkBytes)) {
    bytes -= chunks_.front()->records->memory_bytes();
    chunks_.erase(chunks_.begin());
  }
  chunks_.push_back(chunk);
}

void ChunkCache::clear() {
  const std::lock_guard lock(mutex_);
  chunks_.clear();
}

}  // namespace holdfast
