// Keeps the ledger and the index within their share of the spool, and takes their space back before a record is
// evicted or the intake pauses (R160, R161). What it gives up can cost duplicates, never a record.
// Threads: one at a time (see Upkeep).
#pragma once

#include <cstdint>

#include "spool/engine/state/storage.h"

namespace holdfast {

// Forgets what is older than ledger_window, beyond ledger_max, or beyond the ledger's share of the spool.
Result<void> prune_ledger(const Storage& storage, Catalog& catalog, const IndexLock& index);

// One step, going by the gauge's latest reading. `leaving_bytes` are about to be freed anyway. True: something was
// given up, and the disk should be measured again. A disk too full for the step is no error.
Result<bool> reclaim_space(const Storage& storage, Catalog& catalog, std::uint64_t leaving_bytes);

}  // namespace holdfast
