#include "spool/engine/state/catalog.h"

namespace holdfast {
namespace {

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
