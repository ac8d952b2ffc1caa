// Keeps the inventory: how many records the files hold at least, stored outside the index. When the index is lost
// together with files or names, it shows how many records are missing (R246). It also keeps the journal from bringing
// back discarded records (R245), and has a copy of the memo (R240). A full disk is no error.
// Threads: one at a time (see Upkeep).
#pragma once

#include <map>
#include <vector>

#include "spool/engine/state/storage.h"
#include "spool/format/inventory.h"
#include "spool/fs/slot_file.h"

namespace holdfast {

class InventoryStore {
 public:
  InventoryStore(Storage& storage, Catalog& catalog) : storage_(storage), catalog_(catalog) {}

  Result<void> load();
  std::uint64_t retired_base() const { return saved_.retired_base; }

  // The index is a new one, and what it finds has yet to be compared with the inventory.
  bool is_comparing() const { return is_comparing_; }
  // The index is lost, and the spool may be from a release that removed a packed record by removing its name (R254).
  bool needs_names() const { return needs_names_; }
  void note_found(Sequence sequence);  // may be repeated
  void note_found_in_journal(Sequence sequence, const Route& route);
  void note_unreadable(std::uint64_t records) { found_ += records; }  // and reported
  // Call it when all files have their rows. Counts the records that were not found as lost.
  Result<void> finish_comparing();

  // Call it before removing or truncating files. Files of frames go often, so they lower the count in advance.
  enum class Removal : std::uint8_t { packs, frames };
  Result<void> before_removal(Removal what);

  void note_rewrite() { valid_until_.reset(); }  // the old pack had more records

  // An operator has deleted that record. Its segment must be retired before refresh() can note that.
  void note_discarded(Sequence sequence) { discarded_ = std::max(discarded_, sequence); }
  bool journal_has_discarded() const;

  enum class Refresh : std::uint8_t { when_due, now };
  Result<void> refresh(Refresh when);

 private:
  Result<void> report_missing();
  Result<Inventory> count();
  Result<void> save(Inventory next, std::uint64_t allowance);

  Storage& storage_;
  Catalog& catalog_;
  SlotFile file_{storage_.fs, kInventoryPath, kInventorySlotBytes};
  Inventory saved_;
  std::optional<Nanoseconds> saved_at_;
  // The saved count is right until Catalog::removed_rows() exceeds this. Nothing if that is not known.
  std::optional<std::uint64_t> valid_until_;
  std::optional<std::uint64_t> current_at_;  // Catalog::changes() when refresh() found nothing to save
  Sequence discarded_ = 0;
  bool is_comparing_ = false, needs_names_ = false;
  std::uint64_t found_ = 0;
  std::map<Sequence, std::vector<bool>> found_in_;  // by directory, then by position
};

}  // namespace holdfast
