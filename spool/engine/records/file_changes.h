// The record files that upkeep writes and removes, and the sync that makes those changes durable.
// Threads: one at a time (see Upkeep).
#pragma once

#include <span>

#include "spool/engine/records/inventory_store.h"
#include "spool/engine/records/keeper.h"
#include "spool/engine/state/storage.h"
#include "spool/files/leaving_names.h"

namespace holdfast {

class FileChanges {
 public:
  FileChanges(Storage& storage, Catalog& catalog, Keeper& keeper_in, Crew& removers)
      : lot(storage.files, storage.run.whole_sync),
        leaving(
            storage.files, lot, removers,
            [&catalog](Sequence after, std::size_t limit) {
              return catalog.lock_index()->tombstones_to_unlink(after, limit);
            },
            catalog.leaving_pack_bytes()),
        inventory(storage, catalog),
        keeper(keeper_in),
        storage_(storage),
        catalog_(catalog) {
    leaving.before_delivery = [this](std::span<const LeavingFile> files) { return keeper.keep_files(files); };
  }

  Result<void> sync_files();  // and records in the index which unlinks are now durable
  // The names of pack members only begin to wait: see PackCheck::remove_dead_names().
  Result<void> unlink(std::span<const LeavingFile> left);
  Result<bool> unlink_some(Unlink which = Unlink::all);  // true: there is more, and what was tried could go
  // Frees the blocks of packs that have no live member, without the cost of removing their names. True: there are more.
  Result<bool> truncate_emptied_packs();

  FileLot lot;
  LeavingNames leaving;
  InventoryStore inventory;
  Keeper& keeper;

 private:
  Result<void> sync_many_unlinks();
  Result<std::unique_ptr<File>> take_pack(const IndexedPack& pack);
  Result<void> truncate(std::span<const IndexedPack> packs);

  Storage& storage_;
  Catalog& catalog_;
  std::uint64_t removed_at_last_search_ = 0;  // see Catalog::removed_rows()
};

}  // namespace holdfast
