// What the index keeps for the balance between a device and its hub: the memo, and a hub's dropped records by site.
// The first write creates the column or the table, so an index of an earlier release needs no migration.
// Writes are part of the caller's transaction. Threads: as Index.
#pragma once

#include <cstdint>
#include <map>

#include "spool/record/types.h"
#include "spool/sqlite/database.h"

namespace holdfast {

using DroppedBySite = std::map<SiteTag, std::uint64_t>;

// Its version is 0 if none was ever written.
Result<Memo> read_memo(Database& database);
Result<void> write_memo(Database& database, const Memo& memo, bool is_first);

Result<DroppedBySite> read_dropped_by_site(Database& database);
Result<void> add_dropped_by_site(Database& database, const DroppedBySite& added);

}  // namespace holdfast
