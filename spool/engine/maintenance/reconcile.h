// After a start: do the files and the index tell the same? Done in small steps while everything else goes on.
//
// First every tombstone's file goes, then names and rows are compared, directory by directory; only of a name without
// a row is the header read. So a start costs a look at the names, and not at a million files.
// Threads: one at a time (see Upkeep).
#pragma once

#include <span>

#include "spool/engine/maintenance/comparison.h"
#include "spool/engine/records/quarantine.h"
#include "spool/engine/records/reroute_store.h"

namespace holdfast {

class Reconciler {
 public:
  Reconciler(Storage& storage, Catalog& catalog, FileChanges& changes, PackCheck& pack_check, PackRewriter& rewriter,
             Quarantine& quarantine, const Manifest& manifest, const RerouteStore& reroutes)
      : storage_(storage),
        catalog_(catalog),
        changes_(changes),
        pack_check_(pack_check),
        rewriter_(rewriter),
        quarantine_(quarantine),
        manifest_(manifest),
        reroutes_(reroutes) {}

  Result<void> begin_reconcile();  // finished at once where no record is in a file
  Result<bool> reconcile_step();   // true: there is more to compare
  // Gives a row to every record file of an earlier run that has none, in one call. Rows without a file stay.
  Result<void> adopt_all();

 private:
  struct Rowless;
  Result<void> finish_unlinks();
  Result<void> declare_lost_unless_in_journal(const IndexedRecord& row);
  Result<void> judge(Sequence first, const RecordId& id, Rowless& files);
  Result<void> judge_unreadable(Sequence first, Rowless& files);
  Result<std::uint64_t> adopt(Sequence first, std::span<const RecordId> ids);
  Result<void> adopt_in_pages(Sequence first, std::span<const RecordId> ids, std::uint64_t& ignored);
  Result<void> compare(Sequence first, std::uint64_t& ignored);
  Result<void> compare_next();

  Storage& storage_;
  Catalog& catalog_;
  FileChanges& changes_;
  PackCheck& pack_check_;
  PackRewriter& rewriter_;
  Quarantine& quarantine_;
  const Manifest& manifest_;
  const RerouteStore& reroutes_;
  DirectoryWalk walk_{storage_, catalog_};
  bool tombstones_done_ = false;
  bool all_adopted_ = false;
  Sequence unlinks_finished_ = 0, compared_below_ = 0;
};

}  // namespace holdfast
