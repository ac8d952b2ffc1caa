// The components behind the upkeep lock: one round of maintenance, or one operator's change, runs at a time.
// They can be reached only through an UpkeepLock, so they do not lock their own state.
#pragma once

#include "spool/base/fair_mutex.h"
#include "spool/engine/maintenance/eviction.h"
#include "spool/engine/maintenance/expiry.h"
#include "spool/engine/maintenance/flush.h"
#include "spool/engine/maintenance/reconcile.h"
#include "spool/engine/records/manifest_store.h"

namespace holdfast {

struct Upkeep {
  Upkeep(Storage& storage, Catalog& catalog, Crew& crew, const LoadedManifest& saved, const SecretKey& key)
      : removers(storage.options.removers),
        manifest(storage, catalog, saved, key),
        reroutes(storage, catalog),
        keeper(storage, catalog, manifest.current(), reroutes),
        changes(storage, catalog, keeper, removers),
        pack_check(storage, catalog, changes, manifest.current(), reroutes),
        rewriter(storage, catalog, changes, pack_check),
        quarantine(storage, catalog, changes, rewriter, manifest.current()),
        flusher(storage, catalog, changes, pack_check, rewriter, quarantine, crew),
        reconciler(storage, catalog, changes, pack_check, rewriter, quarantine, manifest.current(), reroutes),
        expiry(storage, catalog, changes, manifest.current()),
        eviction(storage, catalog, changes) {}

  Crew removers;
  ManifestStore manifest;
  RerouteStore reroutes;
  Keeper keeper;
  FileChanges changes;
  PackCheck pack_check;
  PackRewriter rewriter;
  Quarantine quarantine;
  Flusher flusher;
  Reconciler reconciler;
  Expiry expiry;
  Eviction eviction;
  Nanoseconds tidied{0};
};
using GuardedUpkeep = Guarded<Upkeep, FairMutex>;  // housekeeping may go on for minutes without a pause
using UpkeepLock = GuardedUpkeep::Locked;

// Replays the journal, once, before other threads use the spool. `unread`: OpenedStorage::unread_starts.
Result<void> recover(Storage& storage, Catalog& catalog, const UpkeepLock& upkeep, std::uint64_t unread);
// Measures the disk and decides whether intake must pause. Kept files also give way to `arriving` bytes.
Result<void> update_pressure(Storage& storage, Catalog& catalog, const UpkeepLock& upkeep, std::uint64_t arriving = 0);
// One step of reclaiming space, or else of eviction. True: another may help.
Result<bool> evict_some(Storage& storage, Catalog& catalog, const UpkeepLock& upkeep);

}  // namespace holdfast
