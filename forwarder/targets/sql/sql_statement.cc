#include "forwarder/targets/sql/sql_statement.h"

#include <fmt/format.h>

#include <utility>

#include "forwarder/targets/sql/sql_name.h"
#include "forwarder/targets/sql/sql_row.h"
#include "forwarder/targets/sql/sql_schema.h"

namespace holdfast {
namespace {

void append_place(std::string& out, SqlDialect dialect, std::size_t number) {
  if (dialect == SqlDialect::mysql) {
    out.push_back('?');
  } else {
    fmt::format_to(std::back_inserter(out), "${}", number);
  }
}

// "(?, ?)", its places numbered from `first`.
void append_places(std::string& out, SqlDialect dialect, std::size_t first, std::size_t count) {
  out.push_back('(');
  for (std::size_t i = 0; i < count; ++i) {
    if (i > 0) out.push_back(',');
    append_place(out, dialect, first + i);
  }
  out.push_back(')');
}

// Versions in a text column: two numbers compare as numbers, two RFC 3339 times as times, and all else as text.
// The patterns match only what can be cast: a stored version that fails the cast would reject every later record.
constexpr const char* kNumberPattern =
    "'^-?([0-9]{1,35}([.][0-9]{1,30})?|[0-9]([.][0-9]{1,20})?[eE][+-]?[0-2]?[0-9])$'";
constexpr const char* kTimePattern =
    "'^[12][0-9]([0-9]{2}-((0[1-9]|1[0-2])-(0[1-9]|1[0-9]|2[0-8])|(0[13-9]|1[0-2])-(29|30)|(0[13578]|1[02])-31)"
    "|(0[48]|[2468][048]|[13579][26])-02-29)"
    "T([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.][0-9]{1,9})?(Z|[+-](0[0-9]|1[0-4]):[0-5][0-9])$'";

std::string postgres_text_at_least(const std::string& sent, const std::string& held) {
  return fmt::format(
      "CASE WHEN {0} ~ {2} AND {1} ~ {2} THEN {0}::numeric >= {1}::numeric"
      " WHEN {0} ~ {3} AND {1} ~ {3} THEN ({0}::timestamptz, {0}) >= ({1}::timestamptz, {1}) ELSE {0} >= {1} END",
      sent, held, kNumberPattern, kTimePattern);
}

std::string mysql_text_at_least(const std::string& sent, const std::string& held) {
  const auto both_match = [&](const char* pattern) {
    return fmt::format("CONVERT({0} USING utf8mb4) REGEXP {2} AND CONVERT({1} USING utf8mb4) REGEXP {2}", sent, held,
                       pattern);
  };
  const auto utc = [](const std::string& text) {
    return fmt::format(
        "CAST(LEFT({0}, LEAST(26, CHAR_LENGTH({0}) - IF({0} LIKE '%Z', 1, 6))) AS DATETIME(6))"
        " - INTERVAL IF({0} LIKE '%Z', '0:0', RIGHT({0}, 6)) HOUR_MINUTE",
        text);
  };
  return fmt::format(
      "CASE WHEN {2} THEN CAST({0} AS DECIMAL(65,30)) >= CAST({1} AS DECIMAL(65,30))"
      " WHEN {3} THEN ({4}, {0}) >= ({5}, {1}) ELSE {0} >= {1} END",
      sent, held, both_match(kNumberPattern), both_match(kTimePattern), utc(sent), utc(held));
}

bool has_binary_version(const SqlTable& table, const SqlLayout& layout) {
  for (std::size_t i = 0; i < layout.types.size(); ++i) {
    if (table.columns[i].name == table.version_column) return layout.types[i].kind == SqlType::Kind::binary;
  }
  return false;
}

// PostgreSQL: only where what is there is not newer. NULL is older than everything.
std::string postgres_update(const SqlTable& table, const SqlLayout& layout) {
  const auto name = [](const std::string& column) { return quoted(SqlDialect::postgres, column); };
  std::string out = " ON CONFLICT (" + name(table.effect_column) + ") DO UPDATE SET ";
  for (const SqlColumn& column : table.columns) {
    if (&column != &table.columns.front()) out += ", ";
    out += name(column.name) + " = excluded." + name(column.name);
  }
  if (table.version_column.empty()) return out;
  const std::string version = name(table.version_column);
  if (layout.text_version) {
    const auto text = [&](const char* row) {
      return has_binary_version(table, layout) ? fmt::format("encode({}.{}, 'escape')", row, version)
                                               : fmt::format("{}.{}::text", row, version);
    };
    return out +
           fmt::format(" WHERE held.{} IS NULL OR {}", version, postgres_text_at_least(text("excluded"), text("held")));
  }
  return out + fmt::format(" WHERE held.{0} IS NULL OR excluded.{0} >= held.{0}", version);
}

// MariaDB assigns from left to right, and later assignments see the earlier: the version goes last.
std::string mysql_assignments(const SqlTable& table, bool text_version) {
  const auto name = [](const std::string& column) { return quoted(SqlDialect::mysql, column); };
  const std::string version = table.version_column.empty() ? "" : name(table.version_column);
  const std::string sent = "VALUES(" + version + ")";
  const std::string wins = text_version ? mysql_text_at_least(sent, version) : sent + " >= " + version;
  std::string out, last;
  for (const SqlColumn& column : table.columns) {
    const std::string it = name(column.name);
    std::string value = "VALUES(" + it + ")";
    if (!version.empty()) value = fmt::format("IF({} IS NULL OR {}, {}, {})", version, wins, value, it);
    std::string& where = column.name == table.version_column ? last : out;
    where += (out.empty() && &where == &out ? "" : ", ") + it + " = " + value;
  }
  if (out.empty() && !last.empty()) last.erase(0, 2);
  return out + last;
}

std::string mysql_update(const SqlTable& table, const SqlLayout& layout) {
  std::string out = " ON DUPLICATE KEY UPDATE ";
  // Oracle MySQL repeats the last number of an exhausted AUTO_INCREMENT, and would update the row that has it. If the
  // row belongs to another key, the subquery fails with error 1242.
  if (!layout.last_serial.empty())
    out += fmt::format("{0} = IF({0} = VALUES({0}), {0}, (SELECT 1 UNION SELECT 2)), ",
                       quoted(SqlDialect::mysql, table.effect_column));
  return out + mysql_assignments(table, layout.text_version);
}

// `before`: places of the statement that come before its own.
std::string insert_as(SqlDialect dialect, const SqlInto& into, std::size_t rows, const std::string& alias,
                      std::size_t before = 0) {
  std::string out = "INSERT INTO " + quoted(dialect, into.table) + alias + " (";
  for (const std::string& column : into.columns) {
    if (&column != &into.columns.front()) out += ", ";
    out += quoted(dialect, column);
  }
  out += ") VALUES ";
  const std::size_t columns = into.columns.size();
  for (std::size_t row = 0; row < rows; ++row) {
    if (row > 0) out.push_back(',');
    append_places(out, dialect, before + row * columns + 1, columns);
  }
  return out;
}

std::string unless_there(const std::string& key) {
  return fmt::format(" ON CONFLICT ({0}) DO NOTHING RETURNING {0}", quoted(SqlDialect::postgres, key));
}

}  // namespace

SqlInto into_table(const SqlTable& table) {
  SqlInto into{table.name, {}};
  if (table.effect_key) into.columns.push_back(table.effect_column);
  if (table.mode == SqlMode::insert) into.columns.emplace_back(kDigestColumn);
  for (const SqlColumn& column : table.columns) into.columns.push_back(column.name);
  return into;
}

SqlInto into_inbox(const SqlTable& table, bool digest) {
  SqlInto into{table.inbox, {kInboxKey}};
  if (digest) into.columns.emplace_back(kDigestColumn);
  return into;
}

std::string insert_statement(SqlDialect dialect, const SqlInto& into, std::size_t rows) {
  return insert_as(dialect, into, rows, "");
}

std::string insert_new_statement(SqlDialect dialect, const SqlInto& into, const std::string& key, std::size_t rows) {
  return insert_statement(dialect, into, rows) + (dialect == SqlDialect::postgres ? unless_there(key) : "");
}

// PostgreSQL waits only for a transaction that wrote to the WAL, and that wait covers all earlier commits. The second
// SELECT returns no row. Its lock, on the first key, keeps retries from leaving one waiting backend each.
std::string with_durable_duplicates(const std::string& insert_new) {
  constexpr int kLockClass = 0x686f6c64;  // "hold"
  return fmt::format(
      "WITH written AS ({}) SELECT * FROM written UNION ALL SELECT NULL WHERE CASE WHEN NOT EXISTS (TABLE written)"
      " THEN pg_logical_emit_message(true, 'holdfast', pg_advisory_xact_lock({}, hashtext($1))::text) IS NULL END",
      insert_new, kLockClass);
}

// A claim that is there is refused by its constraint; the division refuses what a trigger kept out of the inbox.
std::string claim_and_write_statement(SqlDialect dialect, const SqlInto& inbox, const SqlTable& table,
                                      std::size_t rows) {
  const std::string claims = insert_statement(dialect, inbox, rows);
  const std::string writes = insert_as(dialect, into_table(table), rows, "", rows * inbox.columns.size());
  if (dialect == SqlDialect::mysql)
    return fmt::format("BEGIN NOT ATOMIC START TRANSACTION; {}; {}; COMMIT; END", claims, writes);
  return fmt::format("WITH claimed AS ({} RETURNING 1), written AS ({}{}) SELECT 1 / (count(*) = {})::int FROM claimed",
                     claims, writes, table.effect_key ? unless_there(table.effect_column) : "", rows);
}

std::string upsert_statement(SqlDialect dialect, const SqlTable& table, std::size_t rows, const SqlLayout& layout) {
  const bool postgres = dialect == SqlDialect::postgres;
  return insert_as(dialect, into_table(table), rows, postgres ? " AS held" : "") +
         (postgres ? postgres_update(table, layout) : mysql_update(table, layout));
}

std::string existing_statement(SqlDialect dialect, const std::string& table, const std::string& key, bool digest,
                               std::size_t keys) {
  const std::string name = quoted(dialect, key);
  std::string out = "SELECT " + name;
  const bool postgres = dialect == SqlDialect::postgres;
  const std::string column = quoted(dialect, kDigestColumn);
  if (digest) out += postgres ? ", encode(" + column + ", 'hex')" : ", LOWER(HEX(" + column + "))";
  out += " FROM " + quoted(dialect, table) + " WHERE " + name + " IN ";
  append_places(out, dialect, 1, keys);
  return out;
}

}  // namespace holdfast
