// Housekeeping in rounds, and the last of them: a clean stop.

#include "spool/engine/parts.h"
#include "spool/engine/maintenance/erasure.h"
#include "spool/engine/maintenance/reclaim.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kUpkeepPause = std::chrono::milliseconds(100);
constexpr Nanoseconds kTidyPause = std::chrono::seconds(1);
constexpr std::uint64_t kSpareRecords = 4096;  // below max_records: the largest commit, and more than eviction's margin

bool done_frames_are_due(const StateLock& state) {
  return state->unwritten.done_is_due(state->clock.monotonic());
}

// Once a second or so: what must be ready before it is needed, and what can be forgotten.
Result<void> tidy(Storage& storage, Catalog& catalog, const UpkeepLock& upkeep) {
  storage.lookups.clear();
  HOLDFAST_TRY(upkeep->manifest.raise_floor_and_rotate(storage.lock_commit()));
  HOLDFAST_TRY(upkeep->changes.leaving.remove_waiting_quarantined());
  InventoryStore& inventory = upkeep->changes.inventory;
  if (catalog.reconciled()) HOLDFAST_TRY(inventory.refresh(InventoryStore::Refresh::when_due));
  const auto index = catalog.lock_index();
  HOLDFAST_TRY(unless_full(index->tidy(storage.clock.monotonic())));
  return unless_full(prune_ledger(storage, catalog, index));
}

// Whether a limit is so near that delivered records must not count against it any longer (R193).
bool space_is_short(const StateLock& state, const LeavingNames& leaving) {
  const PressureGauge& gauge = state->gauge;
  const std::uint64_t records = gauge.on_disk().records + state->custody.counts().live;
  return gauge.pressure().paused() || gauge.bytes_missing(leaving.bytes()) > 0 || !gauge.can_spare_inodes(0) ||
         records + kSpareRecords > state->options.limits.max_records;
}

// Settlements that a start has recovered have waited long enough.
Result<void> write_settlements(Catalog& catalog, LeavingNames& leaving, bool short_of_space) {
  if (short_of_space || !catalog.reconciled()) HOLDFAST_TRY(apply_settled(catalog, leaving));
  return apply_settled_if_due(catalog, leaving);
}

Result<bool> unlink_due_frames(Storage& storage, Catalog& catalog, FileChanges& changes, bool short_of_space) {
  const Nanoseconds now = storage.clock.monotonic();
  const bool urgent = short_of_space || catalog.lock_index()->records() == 0;
  const bool batch_is_due = changes.leaving.batch_is_due(now, urgent);
  // A fast drain gets the processor and the disk to itself, unless the intake waits for space.
  if (changes.leaving.may_wait(now) && !catalog.lock_state()->gauge.pressure().paused()) return false;
  return changes.unlink_some(batch_is_due ? Unlink::all : Unlink::lone_records);
}

// During a fast drain they wait for its end, or for the time limit (R194).
Result<bool> unlink_due_members(Storage& storage, Catalog& catalog, const UpkeepLock& upkeep, bool short_of_space) {
  LeavingNames& leaving = upkeep->changes.leaving;
  DeadNames& names = leaving.members;
  if (names.empty()) return false;
  const bool is_late = names.waited(storage.clock.monotonic()) >= kUnlinkDelay;
  const std::uint64_t records = catalog.lock_index()->records();
  // Each look at a directory costs as much as it has names, so a few dead ones among many are not worth it.
  const bool frees_space =
      short_of_space && (catalog.lock_index()->pack_totals().leaving > 0 || 4 * names.count() >= records);
  const bool is_due = names.is_in_batch() || names.count() >= kUnlinkBatch || records == 0;
  if (is_late || frees_space || (is_due && !leaving.many_come())) return upkeep->pack_check.remove_dead_names();
  return upkeep->changes.truncate_emptied_packs();
}

// Frees the space of names that are gone (R248). True: the disk should be measured again.
Result<bool> shrink_a_directory(Storage& storage, Catalog& catalog, FileChanges& changes) {
  std::set<Sequence>& shrinkable = changes.lot.shrinkable();
  if (shrinkable.empty() || !catalog.reconciled() || !catalog.lock_state()->gauge.lacks_bytes()) return false;
  const Sequence directory = *shrinkable.begin();
  if (directory >= first_in_directory(committed_below(storage))) return false;  // a commit may write there
  const auto shrunk = catalog.where_room_may_be(RoomFor::directories, [&]() -> Result<void> {
    const auto done = shrink_directory(storage.fs, directory);
    if (!done) return done.error();
    return *done ? changes.lot.settle(directory) : Result<void>();  // which measures it
  });
  HOLDFAST_TRY(unless_full(shrunk));
  if (shrunk) shrinkable.erase(directory);
  return shrunk.ok();
}

Result<Nanoseconds> one_round(Spool::Parts& parts, const Keeper::OldestDue& oldest_due) {
  const auto upkeep = parts.upkeep.lock();
  bool more = false, full = false;
  // A full disk is a state, not a failure: what can leave goes on leaving, whatever else has no room (R29).
  const auto step = [&](auto result) -> Result<void> {
    if constexpr (std::is_same_v<decltype(result), Result<bool>>) more = more || (result && *result);
    full = full || (!result && result.error().kind == ErrorKind::full);
    return parts.storage.life.checked(unless_full(result));
  };
  // Whether there is a reserve decides what may be done (R75).
  const Nanoseconds now = parts.storage.clock.monotonic();
  if (now - upkeep->tidied >= kTidyPause) {
    upkeep->tidied = now;
    HOLDFAST_TRY(step(tidy(parts.storage, parts.catalog, upkeep)));
    HOLDFAST_TRY(step(update_pressure(parts.storage, parts.catalog, upkeep)));
  }
  if (done_frames_are_due(parts.catalog.lock_state()))
    HOLDFAST_TRY(step(write_done_frames(parts.storage, parts.catalog)));
  LeavingNames& leaving = upkeep->changes.leaving;
  const bool short_of_space = space_is_short(parts.catalog.lock_state(), leaving);
  HOLDFAST_TRY(step(write_settlements(parts.catalog, leaving, short_of_space)));
  HOLDFAST_TRY(step(unlink_due_frames(parts.storage, parts.catalog, upkeep->changes, short_of_space)));
  if (parts.storage.times) HOLDFAST_TRY(step(parts.storage.times->observe()));
  HOLDFAST_TRY(step(upkeep->quarantine.set_aside_rejected()));
  HOLDFAST_TRY(step(upkeep->rewriter.repair_step()));
  HOLDFAST_TRY(step(upkeep->expiry.step()));
  HOLDFAST_TRY(step(unlink_due_members(parts.storage, parts.catalog, upkeep, short_of_space)));
  HOLDFAST_TRY(step(upkeep->flusher.flush_lingering()));
  HOLDFAST_TRY(step(upkeep->reconciler.reconcile_step()));
  HOLDFAST_TRY(step(upkeep->rewriter.compact_step()));
  HOLDFAST_TRY(step(upkeep->keeper.step()));
  HOLDFAST_TRY(step(upkeep->keeper.mark_deliveries(oldest_due, false)));
  HOLDFAST_TRY(step(update_pressure(parts.storage, parts.catalog, upkeep)));
  if (!short_of_space && space_is_short(parts.catalog.lock_state(), leaving)) {
    // No record is evicted for space that delivered ones hold.
    HOLDFAST_TRY(step(apply_settled(parts.catalog, leaving)));
    HOLDFAST_TRY(step(update_pressure(parts.storage, parts.catalog, upkeep)));
    more = more || leaving.files() > 0 || !leaving.members.empty();
  }
  HOLDFAST_TRY(step(evict_some(parts.storage, parts.catalog, upkeep)));
  return more && !full ? Nanoseconds(0) : kUpkeepPause;
}

bool holds_no_record(Catalog& catalog) {
  const auto index = catalog.lock_index();
  return !catalog.rebuilding() &&
         index->records() + index->quarantined() + catalog.lock_state()->custody.counts().live == 0;
}

}  // namespace

Result<void> update_pressure(Storage& storage, Catalog& catalog, const UpkeepLock& upkeep, std::uint64_t arriving) {
  auto space = storage.fs.space();
  if (!space) return space.error();
  PressureGauge::Used used;
  {
    const auto index = catalog.lock_index();
    used.bytes = index->file_bytes() + index->quarantine_bytes() + index->disk_bytes();
    used.records = index->records();
    used.reserve_spent = index->reserve_spent();
    used.file_bytes = index->file_bytes();
    used.quarantine_bytes = index->quarantine_bytes();
    used.quarantined = index->quarantined();
  }
  if (upkeep->keeper.is_enabled()) {
    // The journal creates its segments when it needs them.
    const std::uint64_t journal = catalog.lock_state()->journal_disk_bytes, ring = storage.options.journal_bytes;
    const std::uint64_t unwritten =
        arriving + catalog.lock_state()->custody.bytes_to_flush() + ring - std::min(ring, journal);
    const std::uint64_t others = journal + upkeep->changes.leaving.bytes() + storage.files.directory_bytes();
    HOLDFAST_TRY(upkeep->keeper.give_way(*space, used.bytes + others + unwritten, unwritten));
  }
  const auto state = catalog.lock_state();
  used.bytes += state->reroute_disk_bytes + state->inventory_disk_bytes;
  // With nothing in custody there is nothing to make room for: a small disk may never have any again.
  used.reserve_spent = used.reserve_spent && used.records + state->custody.counts().live > 0;
  used.bytes += upkeep->changes.leaving.bytes() + storage.files.directory_bytes() + state->journal_disk_bytes;
  state->gauge.read(*space, used, {state->custody.bytes_to_flush(), state->custody.counts().live},
                    storage.clock.monotonic());
  return {};
}

Result<bool> evict_some(Storage& storage, Catalog& catalog, const UpkeepLock& upkeep) {
  // Everything else gives way before a record does (R161).
  if (upkeep->keeper.is_erasing()) return upkeep->keeper.step();
  auto reclaimed = shrink_a_directory(storage, catalog, upkeep->changes);
  if (reclaimed && !*reclaimed) reclaimed = reclaim_space(storage, catalog, upkeep->changes.leaving.bytes());
  if (reclaimed && *reclaimed) HOLDFAST_TRY(update_pressure(storage, catalog, upkeep));
  if (!reclaimed || *reclaimed) return reclaimed;
  return upkeep->eviction.step([&] { return update_pressure(storage, catalog, upkeep); });
}

Result<Nanoseconds> Spool::maintain() {
  if (const auto error = parts_->storage.life.over()) return *error;
  if (const auto& times = parts_->storage.times) HOLDFAST_TRY(parts_->storage.life.checked(times->observe()));
  auto rest = one_round(*parts_, std::bind_front(&Spool::oldest_due, this));
  parts_->catalog.call_sent_back();
  return rest;
}

Result<void> Spool::close(Nanoseconds deadline) {
  Parts& parts = *parts_;
  if (const auto error = parts.storage.life.over()) return *error;
  const auto upkeep = parts.upkeep.lock();
  // What has no room on a full disk is left to the next life; the other steps are done all the same.
  bool full = false;
  const auto step = [&](const auto& done) {
    full = full || (!done && done.error().kind == ErrorKind::full);
    return parts.storage.life.checked(unless_full(done));
  };
  HOLDFAST_TRY(step(upkeep->quarantine.set_aside_rejected()));
  HOLDFAST_TRY(step(apply_settled(parts.catalog, upkeep->changes.leaving)));
  for (bool more = true; more && parts.storage.clock.monotonic() < deadline;) {
    const auto repaired = upkeep->rewriter.repair_step();
    more = repaired && *repaired;
    HOLDFAST_TRY(step(repaired));
  }
  while (!full && parts.storage.clock.monotonic() < deadline && !parts.storage.journal->in_use().empty())
    HOLDFAST_TRY(step(upkeep->flusher.retire_oldest()));
  if (!parts.storage.journal->in_use().empty()) HOLDFAST_TRY(step(write_done_frames(parts.storage, parts.catalog)));
  // Settlements that found no space there are kept only if their records' segments are retired (R253).
  for (std::size_t left = parts.catalog.lock_state()->unsettled_segments; left > 0; --left) {
    const auto retired = upkeep->flusher.retire_oldest();
    HOLDFAST_TRY(step(retired));
    if (!retired || parts.storage.clock.monotonic() >= deadline) break;
  }
  HOLDFAST_TRY(step(apply_settled(parts.catalog, upkeep->changes.leaving)));
  for (bool more = true; more && parts.storage.clock.monotonic() < deadline;) {
    const auto went = upkeep->changes.unlink_some();
    more = went && *went;
    HOLDFAST_TRY(step(went));
  }
  Erasure erasure;
  for (bool more = true; more && parts.storage.clock.monotonic() < deadline;) {
    const auto erased = erasure.step(upkeep);
    more = erased && *erased;
    HOLDFAST_TRY(step(erased));
  }
  for (bool more = true; more && parts.storage.clock.monotonic() < deadline;) {
    const auto removed = upkeep->keeper.step();
    more = removed && *removed;
    HOLDFAST_TRY(step(removed));
  }
  if (upkeep->keeper.keeps()) HOLDFAST_TRY(step(update_pressure(parts.storage, parts.catalog, upkeep)));
  HOLDFAST_TRY(step(upkeep->keeper.mark_deliveries(std::bind_front(&Spool::oldest_due, this), true)));
  HOLDFAST_TRY(step(upkeep->changes.sync_files()));
  HOLDFAST_TRY(step(upkeep->changes.inventory.refresh(InventoryStore::Refresh::now)));
  HOLDFAST_TRY(step(upkeep->expiry.save_ages()));
  HOLDFAST_TRY(step(parts.catalog.save_memo(Durability::lazy)));
  const auto commit_lock = parts.storage.lock_commit();
  HOLDFAST_TRY(step(upkeep->manifest.save_key_usage(commit_lock)));
  // Removing such a spool is no loss (R260).
  if (holds_no_record(parts.catalog))
    HOLDFAST_TRY(step(parts.storage.run.spare->set_state(SpareManifest::State::empty)));
  HOLDFAST_TRY(step(parts.catalog.lock_index()->close()));
  parts.storage.life.end({ErrorKind::io, "the spool is closed"});
  return {};
}

}  // namespace holdfast
