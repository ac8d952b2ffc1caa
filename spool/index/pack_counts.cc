#include "spool/index/pack_counts.h"

namespace holdfast {

void PackCounts::add(const PackPosition& position) {
  Change& change = changes_[position.pack];
  ++change.added;
  change.bytes = position.pack_bytes;
}

void PackCounts::remove(const PackPosition& position) {
  ++changes_[position.pack].removed;
}

Result<void> PackCounts::write(Database& database, std::uint64_t& file_bytes) const {
  if (changes_.empty()) return {};
  HOLDFAST_TRY(database.execute(
      "CREATE TABLE IF NOT EXISTS pack(first INTEGER PRIMARY KEY, bytes INTEGER NOT NULL, records INTEGER NOT NULL)"));
  Statement find, store, erase;
  HOLDFAST_TRY(database.prepare(find, "SELECT bytes, records FROM pack WHERE first = ?"));
  HOLDFAST_TRY(database.prepare(store, "INSERT OR REPLACE INTO pack VALUES(?, ?, ?)"));
  HOLDFAST_TRY(database.prepare(erase, "DELETE FROM pack WHERE first = ?"));
  for (const auto& [pack, change] : changes_) {
    if (change.added == change.removed) continue;
    const auto known = find.bind(1, pack).step();
    if (!known) return known.error();
    const std::uint64_t bytes = *known ? find.u64(0) : change.bytes;
    const std::uint64_t records = (*known ? find.u64(1) : 0) + change.added;
    find.reset();
    if (!*known) file_bytes += allocated(bytes);
    if (records < change.removed || file_bytes < allocated(bytes)) return database.damaged("inconsistent pack row");
    if (records > change.removed) {
      HOLDFAST_TRY(store.bind(1, pack).bind(2, bytes).bind(3, records - change.removed).run());
    } else {
      HOLDFAST_TRY(erase.bind(1, pack).run());
      file_bytes -= allocated(bytes);
    }
  }
  return {};
}

}  // namespace holdfast
