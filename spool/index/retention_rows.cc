#include "spool/index/retention_rows.h"

#include <string>

namespace holdfast {
namespace {

// Each table has one row, which holds a list of little-endian 64-bit numbers.
constexpr const char* kEvictedTable = "evicted";
constexpr const char* kCopiesTable = "copies";
constexpr const char* kAgeMarksTable = "age_marks";

Result<std::vector<std::uint64_t>> read_side_table(Database& database, const std::string& table, std::size_t per_item) {
  std::vector<std::uint64_t> numbers;
  const auto exists = database.ask_number("SELECT 1 FROM sqlite_schema WHERE name = '" + table + "'");
  if (!exists) return exists.error();
  if (*exists == 0) return numbers;
  Statement select;
  HOLDFAST_TRY(database.prepare(select, "SELECT numbers FROM " + table));
  const auto row = select.step();
  if (!row) return row.error();
  const ByteView bytes = *row ? select.blob(0) : ByteView();
  if (bytes.size() % (per_item * sizeof(std::uint64_t)) != 0) return database.damaged("truncated row in " + table);
  for (std::size_t at = 0; at < bytes.size(); at += sizeof(std::uint64_t))
    numbers.push_back(load_le<std::uint64_t>(bytes.data() + at));
  return numbers;
}

Result<void> write_side_table(Database& database, const std::string& table, ByteView numbers) {
  HOLDFAST_TRY(database.execute("CREATE TABLE IF NOT EXISTS " + table + "(one INTEGER PRIMARY KEY, numbers BLOB)"));
  Statement replace;
  HOLDFAST_TRY(database.prepare(replace, "INSERT OR REPLACE INTO " + table + " VALUES(1, ?)"));
  return replace.bind(1, numbers).run();
}

}  // namespace

Result<std::uint64_t> read_evicted_count(Database& database) {
  const auto numbers = read_side_table(database, kEvictedTable, 1);
  if (!numbers) return numbers.error();
  return numbers->empty() ? 0 : numbers->front();
}

Result<void> read_copy_totals(Database& database, CopyTotals& totals) {
  const auto numbers = read_side_table(database, kCopiesTable, 4);
  if (!numbers) return numbers.error();
  if (!numbers->empty()) totals = {(*numbers)[0], (*numbers)[1], (*numbers)[2], (*numbers)[3]};
  return {};
}

Result<std::vector<AgeMark>> read_age_marks(Database& database) {
  const auto numbers = read_side_table(database, kAgeMarksTable, 2);
  if (!numbers) return numbers.error();
  std::vector<AgeMark> marks;
  for (std::size_t at = 0; at < numbers->size(); at += 2)
    marks.push_back({(*numbers)[at], Nanoseconds(static_cast<std::int64_t>((*numbers)[at + 1]))});
  return marks;
}

Result<void> write_evicted_count(Database& database, std::uint64_t records) {
  Bytes numbers;
  ByteWriter(numbers).u64(records);
  return write_side_table(database, kEvictedTable, numbers);
}

Result<void> add_copy_totals(Database& database, const CopyTotals& added, CopyTotals& totals) {
  if (added == CopyTotals()) return {};
  totals.add(added);
  Bytes numbers;
  ByteWriter out(numbers);
  for (const std::uint64_t number : {totals.taken, totals.delivered, totals.discarded, totals.evicted}) out.u64(number);
  return write_side_table(database, kCopiesTable, numbers);
}

Result<void> write_age_marks(Database& database, const std::vector<AgeMark>& marks) {
  Bytes numbers;
  ByteWriter out(numbers);
  for (const AgeMark& mark : marks) {
    out.u64(mark.below);
    out.u64(static_cast<std::uint64_t>(mark.running_time.count()));
  }
  return write_side_table(database, kAgeMarksTable, numbers);
}

}  // namespace holdfast
