// Removes undelivered records from custody, for expiry, eviction and discards. The caller holds the upkeep lock.
#pragma once

#include <span>

#include "spool/engine/records/file_changes.h"

namespace holdfast {

struct PendingRecord {
  IndexedRecord row;
  bool in_file = false;      // false: only the journal has it, and `row` is not in the index
  bool is_from_hub = false;  // as far as the caller knows
};

// Counts and removes the records in one durable transaction, then unlinks their files (R111). A record that no
// required target needs any more is not counted: it leaves as delivered, without its optional targets (R112).
// After `full`, the call can be repeated.
Result<void> drop_records(Storage& storage, Catalog& catalog, FileChanges& changes, DropCause cause,
                          std::span<const PendingRecord> records);

// The same for an operator, whichever targets the records wait for. Returns how many were still in custody.
// erase_withdrawn() must follow.
Result<std::uint64_t> discard_records(Storage& storage, Catalog& catalog, FileChanges& changes,
                                      std::span<const PendingRecord> records);

// Likewise as an eviction, for records in custody that every required target has settled or rejected (R281).
Result<void> evict_rejected(Storage& storage, Catalog& catalog, FileChanges& changes,
                            const std::vector<const PendingRecord*>& records);

// The lowest sequence that may still be assigned to a record. Waits for the commit in progress, so that every record
// below it can be found in the journal's custody or in the index.
Sequence committed_below(Storage& storage);

// Grows when records may have appeared, or changed their route, behind a scan that has already passed them.
std::uint64_t rescan_count(const StateLock& state);

}  // namespace holdfast
