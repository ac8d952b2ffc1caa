// Applies delivery outcomes, first to the state in memory and later to the index (INVARIANTS.md, rules of settling).
#pragma once

#include <span>

#include "spool/due.h"
#include "spool/engine/state/catalog.h"
#include "spool/files/leaving_names.h"

namespace holdfast {

void settle_one(const StateLock& state, TargetNumber target, const Settlement& settlement);
// Writes the settlements of records in files to the index, and queues the files of delivered records for removal.
Result<void> apply_settled(Catalog& catalog, LeavingNames& leaving);
// The same, but only when they are worth a sync or cannot wait (R190 to R192).
Result<void> apply_settled_if_due(Catalog& catalog, LeavingNames& leaving);

// `before`: every required target had it already, and not only since now.
void wait_or_let_go(const StateLock& state, Sequence sequence, std::uint64_t size,
                    std::span<const TargetNumber> optional, bool before);
void go_without(const StateLock& state, TargetNumber target, Sequence sequence);
// An operator has ended the record's wait for one target. `row` has the targets that remain.
void wait_has_ended(const StateLock& state, const IndexedRecord& row);
void forget(const StateLock& state, Sequence sequence);         // it leaves
void give_up_place(const StateLock& state, Sequence sequence);  // it was quarantined or discarded

}  // namespace holdfast
