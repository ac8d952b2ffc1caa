#include "spool/index/balance_rows.h"

#include "spool/sqlite/each_row.h"

namespace holdfast {

Result<Memo> read_memo(Database& database) {
  Memo memo;
  const auto exists = database.ask_number("SELECT 1 FROM sqlite_schema WHERE name = 'state' AND instr(sql, 'memo')");
  if (!exists) return exists.error();
  if (*exists == 0) return memo;
  Statement select;
  HOLDFAST_TRY(database.prepare(select, "SELECT memo_version, memo FROM state"));
  HOLDFAST_TRY(each_row(select, [&] {
    const ByteView content = select.blob(1);
    memo = {select.u64(0), Bytes(content.begin(), content.end())};
  }));
  return memo;
}

// Every transaction writes the page of the table `state` anyway.
Result<void> write_memo(Database& database, const Memo& memo, bool is_first) {
  if (is_first)
    HOLDFAST_TRY(database.execute("ALTER TABLE state ADD memo_version INTEGER; ALTER TABLE state ADD memo BLOB"));
  Statement update;
  HOLDFAST_TRY(database.prepare(update, "UPDATE state SET memo_version = ?, memo = ?"));
  return update.bind(1, memo.version).bind(2, ByteView(memo.content)).run();
}

Result<DroppedBySite> read_dropped_by_site(Database& database) {
  DroppedBySite dropped;
  const auto exists = database.ask_number("SELECT 1 FROM sqlite_schema WHERE name = 'dropped_by_site'");
  if (!exists) return exists.error();
  if (*exists == 0) return dropped;
  Statement select;
  HOLDFAST_TRY(database.prepare(select, "SELECT site, records FROM dropped_by_site"));
  HOLDFAST_TRY(each_row(select, [&] { dropped[SiteTag{select.u64(0)}] = select.u64(1); }));
  return dropped;
}

Result<void> add_dropped_by_site(Database& database, const DroppedBySite& added) {
  if (added.empty()) return {};
  HOLDFAST_TRY(
      database.execute("CREATE TABLE IF NOT EXISTS dropped_by_site(site INTEGER PRIMARY KEY, records INTEGER)"));
  Statement add;
  HOLDFAST_TRY(database.prepare(
      add, "INSERT INTO dropped_by_site VALUES(?1, ?2) ON CONFLICT DO UPDATE SET records = records + ?2"));
  for (const auto& [site, records] : added)
    HOLDFAST_TRY(add.bind(1, static_cast<std::uint64_t>(site)).bind(2, records).run());
  return {};
}

}  // namespace holdfast
