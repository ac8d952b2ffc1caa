// The record files that upkeep writes and removes, and the sync that makes those changes durable.
// Threads: one at a time (see Upkeep).
#pragma once

#include <span>

#include "spool/engine/records/member_remover.h"
#include "spool/engine/state/storage.h"
#include "spool/files/leaving_names.h"

namespace holdfast {

class FileChanges {
 public:
  FileChanges(Storage& storage, Catalog& catalog, Crew& removers)
      : lot(storage.files, storage.run.whole_sync),
        leaving(
            storage.files, lot, removers,
            [&catalog](Sequence after, std::size_t limit) {
              return catalog.lock_index()->tombstones_to_unlink(after, limit);
            },
            catalog.leaving_pack_bytes()),
        members(storage, catalog, lot),
        storage_(storage),
        catalog_(catalog) {}

  Result<void> sync_files();  // and records in the index which unlinks are now durable
  Result<void> unlink(std::span<const LeavingFile> left);
  Result<bool> unlink_some(Unlink which = Unlink::all);  // true: there is more, and what was tried could go

  FileLot lot;
  LeavingNames leaving;
  MemberRemover members;

 private:
  Result<void> sync_many_unlinks();
  Result<bool> unlink_some_members();

  Storage& storage_;
  Catalog& catalog_;
};

}  // namespace holdfast
