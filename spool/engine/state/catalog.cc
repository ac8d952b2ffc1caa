#include "spool/engine/state/catalog.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::size_t kMaxCachedChunks = 64, kMaxCachedChunkBytes = std::size_t{2} << 20;

Sequence oldest_in_journal(const StateLock& state) {
  const auto& segments = state->custody.records().segments();
  return segments.empty() ? INT64_MAX : segments.front().base;
}

// Records that are taken with their rows: they bypass the journal, or are adopted.
void count_taken_copies(const StateLock& state, IndexChange& change) {
  const auto is_copy = [&](const auto& row) { return is_copy_route(state->manifest, row.route); };
  const auto copies = std::ranges::count_if(change.filed, is_copy) + std::ranges::count_if(change.set_aside, is_copy);
  if (copies > 0) change.add.copies.taken = std::min(change.add.taken, static_cast<std::uint64_t>(copies));
}

}  // namespace

bool DueCache::Range::covers(Sequence sequence) const {
  return sequence > after && (complete || (!rows.empty() && sequence <= rows.back().sequence));
}

bool DueCache::Range::holds(Sequence sequence) const {
  return sequence > after && std::ranges::binary_search(rows, sequence, {}, &DueRow::sequence);
}

// Records usually leave behind the reader, which then loses nothing that it still needs.
void DueCache::Range::drop_through(Sequence sequence) {
  if (holds(sequence)) after = sequence;
}

std::optional<std::span<const DueRow>> DueCache::find(TargetNumber target, Priority priority, Sequence after,
                                                      std::size_t limit) const {
  const auto found = ranges_.find({target, priority});
  if (found == ranges_.end() || after < found->second.after) return std::nullopt;
  const Range& range = found->second;
  const std::span rest(std::ranges::upper_bound(range.rows, after, {}, &DueRow::sequence), range.rows.end());
  if (rest.size() < limit && !range.complete) return std::nullopt;
  return rest.first(std::min(limit, rest.size()));
}

void DueCache::store(TargetNumber target, Priority priority, Sequence after, std::size_t limit,
                     std::vector<DueRow> rows) {
  const bool complete = rows.size() < limit;
  ranges_[{target, priority}] = {after, std::move(rows), complete};
}

void DueCache::invalidate(const IndexChange& change) {
  std::erase_if(ranges_, [&](const auto& entry) {
    const Range& range = entry.second;
    return std::ranges::any_of(change.filed, [&](const IndexedRecord& record) {
      const auto [target, priority] = entry.first;
      const bool belongs = record.priority == priority && std::ranges::count(record.waiting, target) > 0;
      return belongs ? range.covers(record.sequence) : range.holds(record.sequence);
    });
  });
  for (auto& [key, range] : ranges_) {
    if (range.rows.empty()) continue;
    for (const auto& [target, sequence] : change.settled) {
      if (target == key.first) range.drop_through(sequence);
    }
    // From the highest down, so that the others usually need no search.
    for (auto left = change.left.rbegin(); left != change.left.rend(); ++left) range.drop_through(*left);
    for (const Sequence sequence : change.entombed) range.drop_through(sequence);
  }
}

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

Result<void> Catalog::apply(IndexChange& change, Durability durability,
                            const std::function<void(const StateLock&)>& in_memory) {
  change.running_time = running_time();
  if (change.add.taken > 0) count_taken_copies(lock_state(), change);
  const auto index = lock_index();
  if (const auto state = lock_state(); state->memo.version > index->memo().version) change.memo = state->memo;  // R240
  // A pack that the index does not know yet may have a copy of a removed record (R230).
  if (reconciled()) change.forget_tombstones_below = oldest_in_journal(lock_state());
  if (change.segments && change.lost_segments.empty()) change.memo.reset();  // such a note settles nothing (R257)
  HOLDFAST_TRY(index->apply(change, durability));
  ++changes_;
  removed_rows_ += change.left.size();
  leaving_pack_bytes_ = index->pack_totals().leaving_bytes;
  // What has left is not written again from the journal, whatever was in doubt about its file (R53).
  const auto state = lock_state();
  for (const Sequence sequence : change.left) {
    if (JournalRecord* record = state->custody.records().find(sequence)) record->unproven = false;
  }
  state->due_cache.invalidate(change);  // R102
  if (in_memory) in_memory(state);
  if (change.add.expired + change.add.discarded > 0) note_removal();
  return {};
}

Result<void> Catalog::save_memo(Durability durability) {
  const std::uint64_t saved = lock_index()->memo().version;
  if (lock_state()->memo.version <= saved) return {};
  IndexChange change;
  return apply(change, durability);
}

Result<void> Catalog::where_room_may_be(RoomFor what, const std::function<Result<void>()>& work) {
  if (!lock_state()->gauge.may_have_room(what, clock_.monotonic()))
    return Error{ErrorKind::full, "no space left on the disk at the last attempt"};
  auto done = work();
  if (!done && done.error().kind == ErrorKind::full) lock_state()->gauge.note_no_room(what, clock_.monotonic());
  return done;
}

void Catalog::call_sent_back() {
  const std::uint64_t removals = removals_;
  const bool removed = removals_announced_.exchange(removals) != removals;
  if (lock_state()->custody.take_sent_back() || removed) notify();
}

void Catalog::notify() {
  auto listener = lock_state()->wake;
  if (listener) listener();
}

std::uint64_t left_without(const IndexLock& index, const StateLock& state, TargetNumber target) {
  const auto& counted = index->totals().without;
  const auto known = counted.find(target);
  return state->custody.target(target).without + (known == counted.end() ? 0 : known->second);
}

}  // namespace holdfast
