#include "spool/engine/maintenance/erasure.h"

namespace holdfast {

Result<bool> Erasure::step(const UpkeepLock& upkeep) {
  InventoryStore& inventory = upkeep->changes.inventory;
  if (stage_ == Stage::journal) {
    if (inventory.journal_has_discarded()) {
      const auto retired = upkeep->flusher.retire_oldest();
      if (retired) return true;
      HOLDFAST_TRY(unless_full(retired));
    }
    const auto packs = upkeep->rewriter.packs_with_withdrawn_members();
    if (!packs) return packs.error();
    packs_.assign(packs->begin(), packs->end());
    stage_ = Stage::packs;
  }
  if (!packs_.empty()) return rewrite_next(upkeep);
  if (stage_ == Stage::packs) upkeep->changes.leaving.members.restart_batch();
  stage_ = Stage::names;
  auto more = upkeep->pack_check.remove_dead_names();
  if (!more || *more) return more;
  HOLDFAST_TRY(unless_full(upkeep->changes.sync_files()));
  HOLDFAST_TRY(inventory.refresh(InventoryStore::Refresh::now));
  return false;
}

// The names of a directory change once, after its last pack. That also frees the old packs before more are written.
Result<bool> Erasure::rewrite_next(const UpkeepLock& upkeep) {
  const PackKey pack = packs_.front().key;
  packs_.pop_front();
  HOLDFAST_TRY(unless_full(upkeep->rewriter.move_members(pack)));
  if (packs_.empty() || packs_.front().key.directory != pack.directory)
    HOLDFAST_TRY(unless_full(upkeep->pack_check.check(pack.directory)));
  return true;
}

}  // namespace holdfast
