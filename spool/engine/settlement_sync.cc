// What a target needs from the spool to recognise repeats by itself: digests, its memo, and durable settlements.
#include <utility>

#include "spool/engine/parts.h"

namespace holdfast {
namespace {

// With the commit lock, no list is on its way into the journal.
std::size_t count_lost_done_lists(Storage& storage, Catalog& catalog) {
  const auto commit_lock = storage.lock_commit();
  return catalog.lock_state()->unwritten.taken_done_lists();
}

Result<void> write_all_settlements(Spool::Parts& parts) {
  const auto upkeep = parts.upkeep.lock();
  HOLDFAST_TRY(write_done_frames(parts.storage, parts.catalog));
  // Settlements that found no space in the journal become durable when their records' segments are retired.
  if (const std::size_t lost = count_lost_done_lists(parts.storage, parts.catalog); lost > 0) {
    for (std::size_t left = parts.storage.journal->in_use().size(); left > 0; --left)
      HOLDFAST_TRY(upkeep->flusher.retire_oldest());
    parts.catalog.lock_state()->unwritten.done_lists_are_durable(lost);
  }
  HOLDFAST_TRY(apply_settled(parts.catalog, upkeep->changes.leaving));
  HOLDFAST_TRY(unless_full(upkeep->quarantine.set_aside_rejected()));
  IndexChange nothing;  // a durable transaction covers the lazy ones before it
  return parts.catalog.apply(nothing, Durability::durable,
                             [](const StateLock& state) { state->unwritten.index_is_synced(); });
}

}  // namespace

// The caller's memo. It is written only with settlements, a transaction of the index, or the inventory (R240).
void Spool::set_memo(Bytes content) {
  CHECK(content.size() <= kMostMemoBytes);
  const auto state = parts_->catalog.lock_state();
  if (content != state->memo.content) state->memo = {state->memo.version + 1, std::move(content)};
}

Result<void> Spool::sync_memo() {
  if (const auto error = parts_->storage.life.over()) return *error;
  return parts_->storage.life.checked(parts_->catalog.save_memo(Durability::durable));
}

Bytes Spool::memo() const {
  return parts_->catalog.lock_state()->memo.content;
}

Result<void> Spool::sync_settlements() {
  if (const auto error = parts_->storage.life.over()) return *error;
  return parts_->storage.life.checked(write_all_settlements(*parts_));
}

ContentDigest Spool::content_digest(const DueRecord& record) const {
  return parts_->storage.keyring.namer().content_digest(record.id(), record.envelope.subject, record.envelope.payload);
}

}  // namespace holdfast
