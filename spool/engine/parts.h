// The inside of the spool: what its verbs share. Private to this room. What one source alone needs stands there.
//
// Locks, outer before inner: upkeep_mutex (one housekeeping or operator's change at a time), commit_mutex (the
// journal's end, the sequence), index_mutex (the index and the ledger), state_mutex (everything else in memory; never
// held across a disk access). The group of a commit and the life lock for themselves: nothing is locked meanwhile.
#pragma once

#include "spool/base/crew.h"
#include "spool/base/fair_mutex.h"
#include "spool/engine/group_commit.h"
#include "spool/engine/settle.h"
#include "spool/engine/storage.h"
#include "spool/files/leaving_names.h"
#include "spool/spool.h"

namespace holdfast {

inline constexpr std::size_t kFlushRecords = 4096;  // synced together: the more, the less is written for each

struct Spool::Parts {
  Parts(OpenedStorage& opened, const SecretKey& key)
      : owned_storage(std::move(opened.storage)),
        owned_catalog(std::move(opened.catalog)),
        recipient(SecretKey::copy_of(key.bytes())),
        manifest(opened.saved.manifest),
        manifest_generation(opened.saved.generation) {}

  const std::unique_ptr<Storage> owned_storage;
  const std::unique_ptr<Catalog> owned_catalog;
  Storage& storage = *owned_storage;
  Catalog& catalog = *owned_catalog;
  const SecretKey recipient;
  Crew crew{storage.options.helpers}, removers{storage.options.removers};
  FairMutex upkeep_mutex;  // housekeeping may go on for minutes without a pause
  GroupCommit group;

  // Under upkeep_mutex.
  Manifest manifest;
  std::uint64_t manifest_generation = 0;
  FileLot lot{storage.files, storage.run.whole_sync};
  LeavingNames leaving{storage.files, lot, removers};
  Nanoseconds tidied{0};
  Totals recovered_damage;  // taken, delivered and lost; counted when a segment is retired
  bool tombstones_done = false;
  Sequence unlinks_finished = 0, compared_below = 0;

  Result<void> recover(std::uint64_t unread);  // recover.cc
  // spool.cc
  Result<void> save(Manifest changed);  // what it names may be used once this has returned (R2)
  Result<RouteNumber> number_of_route(const Route& route);
  Result<void> update_pressure();
  Result<void> prune_ledger(const IndexLock& index);  // remembered.cc

  // What follows is done under upkeep_mutex.
  Result<void> write_done_frames();  // commit.cc
  // settle.cc
  Result<void> apply_settled();
  Result<void> unlink(std::span<const LeavingFile> left);
  Result<bool> unlink_some();  // true: there is more, and what was tried could go
  // flush.cc
  Result<bool> flush_lingering();
  Result<void> flush(const std::vector<JournalRecord*>& to_file);
  Result<void> sync_files();
  Result<void> retire_oldest();
  Result<void> free_a_segment();
  // set_aside.cc
  Result<void> set_aside_rejected();
  Result<void> declare_lost(Sequence sequence, const RecordId& id);
  // reconcile.cc
  Result<void> begin_reconcile();  // finished at once where no record is in a file
  Result<bool> reconcile_step();   // true: there is more to compare
  // quarantine.cc
  Result<QuarantinedRecord> describe_quarantined(const RecordId& id, Sequence sequence, LedgerEntry& identity);
};

}  // namespace holdfast
