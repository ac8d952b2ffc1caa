#include "spool/engine/state/chunk_cache.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::size_t kMaxCachedChunks = 64, kMaxCachedChunkBytes = std::size_t{2} << 20;
// Enough for all names that may wait during a fast drain.
constexpr std::size_t kMaxCachedNameBytes = std::size_t{1280} << 10;

std::size_t cached_name_bytes(const std::vector<std::uint64_t>& names) {
  constexpr std::size_t kEntryBytes = 96;
  return kEntryBytes + names.size() * sizeof(std::uint64_t);
}

}  // namespace

OpenChunk::OpenChunk(std::uint64_t pack_id, std::shared_ptr<const DecodedChunk> decoded, const Namer& namer)
    : key(pack_id, decoded->header().offset), records(std::move(decoded)) {
  ids.reserve(records->size());
  for (std::size_t member = 0; member < records->size(); ++member) ids.push_back(records->id(member, namer));
}

SharedChunk ChunkCache::find(const ChunkKey& key) const {
  const std::lock_guard lock(mutex_);
  const auto found = std::ranges::find(chunks_, key, &OpenChunk::key);
  return found == chunks_.end() ? nullptr : *found;
}

SharedChunk ChunkCache::find(std::uint64_t pack_id, const RecordId& member) const {
  const std::lock_guard lock(mutex_);
  for (const SharedChunk& chunk : chunks_) {
    if (chunk->key.first == pack_id && std::ranges::find(chunk->ids, member) != chunk->ids.end()) return chunk;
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

void ShortNameCache::add(const OpenChunk& chunk, const PackFiles& packs) {
  const std::lock_guard lock(mutex_);
  if (names_.contains(chunk.key)) return;
  // Only a target that is far ahead of another one fills it. The other one reads those chunks again.
  if (bytes_ >= kMaxCachedNameBytes) {
    names_.clear();
    bytes_ = 0;
  }
  std::vector<std::uint64_t>& names = names_[chunk.key];
  names.reserve(chunk.ids.size());
  for (const RecordId& id : chunk.ids) names.push_back(packs.name_value(id));
  bytes_ += cached_name_bytes(names);
}

std::optional<std::uint64_t> ShortNameCache::find(const PackPosition& position) const {
  const std::lock_guard lock(mutex_);
  const auto names = names_.find(chunk_key(position));
  if (names == names_.end() || position.member >= names->second.size()) return std::nullopt;
  return names->second[position.member];
}

void ShortNameCache::forget(std::uint64_t pack_id) {
  const std::lock_guard lock(mutex_);
  for (auto at = names_.lower_bound({pack_id, 0}); at != names_.end() && at->first.first == pack_id;) {
    bytes_ -= cached_name_bytes(at->second);
    at = names_.erase(at);
  }
}

}  // namespace holdfast
