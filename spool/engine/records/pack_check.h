// Makes the packs, short names and index rows of a directory agree. Packs define the records, and the names follow
// (R243). It compares the count and XOR of the names with the index, and opens packs only if they differ. Then it
// adopts unknown packs, links missing names, and removes dead names and empty packs. Threads: one at a time (see
// Upkeep). Commits may go on, because they never touch these names.
#pragma once

#include <set>
#include <vector>

#include "spool/engine/records/file_changes.h"
#include "spool/engine/records/reroute_store.h"

namespace holdfast {

struct NameRepair;

struct CheckedDirectory {
  bool readable = true;              // if not, there is a notice, and the rest is incomplete (R82)
  std::vector<RecordId> long_names;  // sorted, and not checked here
  std::uint64_t members = 0;         // live ones
  std::vector<IndexedPack> missing;  // have live members, and no name leads to them
  std::uint64_t ignored = 0;         // names of another form
  std::uint64_t unexplained = 0;     // names of these forms that stand for no record
};

class PackCheck {
 public:
  PackCheck(Storage& storage, Catalog& catalog, FileChanges& changes, const Manifest& manifest,
            const RerouteStore& reroutes)
      : storage_(storage), catalog_(catalog), changes_(changes), manifest_(manifest), reroutes_(reroutes) {}

  Result<CheckedDirectory> check(Sequence directory);
  // Checks the directory of that sequence, unless its names and rows are known to agree.
  Result<void> ensure_checked(Sequence sequence);
  // Checks the next directory that has dead names. False: the batch has ended.
  Result<bool> remove_dead_names();

 private:
  Result<void> compare(Sequence directory, CheckedDirectory& checked);
  Result<void> examine(Sequence directory, const PackNames& names, CheckedDirectory& checked);
  Result<bool> remove_all(Sequence directory, const PackNames& names, std::span<const IndexedPack> packs);
  Result<void> record(Sequence directory, NameRepair& repair);
  std::set<std::uint64_t> unflushed_names(Sequence directory);

  Storage& storage_;
  Catalog& catalog_;
  FileChanges& changes_;
  const Manifest& manifest_;
  const RerouteStore& reroutes_;
  std::set<Sequence> checked_early_;  // by ensure_checked(), ahead of the Reconciler
  std::set<Sequence> unrecorded_;     // the index had no space for the last change of their names
  bool lacked_space_ = false;         // in the last check
};

}  // namespace holdfast
