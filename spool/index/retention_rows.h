// The index's tables for expiry and eviction. Each is created by its first write, so a spool that uses neither has
// the same index as before, and opening an index needs no free space. Threads: as Index.
#pragma once

#include <cstdint>
#include <vector>

#include "spool/index/index.h"
#include "spool/sqlite/database.h"

namespace holdfast {

// Zero or empty if the table does not exist.
Result<std::uint64_t> read_evicted_count(Database& database);
Result<void> read_copy_totals(Database& database, CopyTotals& totals);
Result<std::vector<AgeMark>> read_age_marks(Database& database);

// Inside the caller's transaction. Each replaces the stored value.
Result<void> write_evicted_count(Database& database, std::uint64_t records);
Result<void> add_copy_totals(Database& database, const CopyTotals& added, CopyTotals& totals);
Result<void> write_age_marks(Database& database, const std::vector<AgeMark>& marks);

}  // namespace holdfast
