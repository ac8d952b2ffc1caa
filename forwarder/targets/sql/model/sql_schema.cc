#include "forwarder/targets/sql/model/sql_schema.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/model/sql_version.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr const char* kRowIdColumn = "holdfast_row_id";

// A table has only one primary key and one generated number.
bool conflicts_with_row_id(const SqlColumn& column) {
  const std::string type = in_lower_case(column.type);
  const auto has = [&](const char* word) { return type.find(word) != std::string::npos; };
  return has("primary key") || has("auto_increment") || type.starts_with("serial") ||
         equal_ignoring_case(column.name, kRowIdColumn);
}

std::string table_schema(const SqlDialect& dialect, const SqlTable& table) {
  const SqlSchemaTypes& types = dialect.traits().types;
  std::string out = "CREATE TABLE " + quoted(dialect, table.name) + " (";
  const char* comma = "\n  ";
  const auto add = [&](const std::string& name, const std::string& type, const char* rest) {
    out.append(comma).append(quoted(dialect, name)).append(" ").append(type).append(rest);
    comma = ",\n  ";
  };
  if (table.effect_key) add(table.effect_column, types.key, " NOT NULL PRIMARY KEY");
  if (table.mode == SqlMode::insert) add(kDigestColumn, types.digest, " NOT NULL");
  for (const SqlColumn& column : table.columns)
    add(column.name, sql_column_type(dialect, column), column.required ? " NOT NULL" : "");
  for (const SqlColumn& column : table.optional_columns) add(column.name, sql_column_type(dialect, column), "");
  if (!table.effect_key && types.row_id != nullptr && std::ranges::none_of(table.columns, conflicts_with_row_id))
    add(kRowIdColumn, types.row_id, "");
  return out + "\n)" + dialect.traits().table_options + ";\n";
}

}  // namespace

const SqlColumnFact* find_fact(const SqlDialect& dialect, const std::vector<SqlColumnFact>& facts,
                               const std::string& name) {
  const auto found = std::ranges::find_if(facts, [&](const auto& fact) {
    return dialect.traits().columns_ignore_case ? equal_ignoring_case(fact.name, name) : fact.name == name;
  });
  return found == facts.end() ? nullptr : &*found;
}

std::string sql_column_type(const SqlDialect& dialect, const SqlColumn& column) {
  const SqlSchemaTypes& types = dialect.traits().types;
  if (!column.type.empty()) return column.type;
  if (is_arrival_column(column)) return types.label;
  if (column.time_unit || column.time_format) return types.timestamp;
  switch (column.source) {
    case ColumnSource::payload:
      return types.bytes;
    case ColumnSource::payload_text:
    case ColumnSource::query:
      return types.text;
    case ColumnSource::field:
    case ColumnSource::header:
    case ColumnSource::item:
    case ColumnSource::joined:
      return types.field != nullptr ? types.field : types.text;
    case ColumnSource::digest:
      return types.digest;
    case ColumnSource::key:
      return types.key;
    case ColumnSource::stream_sequence:
    case ColumnSource::spool_sequence:
    case ColumnSource::timestamp_ns:
      return types.bigint;
    case ColumnSource::timestamp:
    case ColumnSource::accepted_at:
      return types.timestamp;
    case ColumnSource::priority:
      return types.smallint;
    case ColumnSource::subject:
    case ColumnSource::from_template:
    case ColumnSource::item_key:
    case ColumnSource::file:
      return types.subject;
    case ColumnSource::site:
    case ColumnSource::source:
    case ColumnSource::stream:
    case ColumnSource::clock:
      return types.label;
  }
  return "";
}

std::string inbox_schema(const SqlDialect& dialect, const std::string& inbox, bool reuses) {
  constexpr const char* kIfTaken =
      "-- If this inbox exists, give it any column that it lacks, or set `inbox` to another name in [[target.table]].\n"
      "-- Otherwise a message that two configurations receive would reach only one table.\n";
  const SqlSchemaTypes& types = dialect.traits().types;
  const auto name = [&](const char* column) { return quoted(dialect, column); };
  return fmt::format("{}CREATE TABLE {}{} (\n  {} {} NOT NULL PRIMARY KEY,\n  {} {},\n  {} {},\n  {} {}\n){};\n",
                     reuses ? "" : kIfTaken, reuses && dialect.traits().has_if_not_exists ? "IF NOT EXISTS " : "",
                     quoted(dialect, inbox), name(kInboxKey), types.key, name(kDigestColumn), types.digest,
                     name("taken_at"), types.inserted_at, name(kOwnerColumn), types.label,
                     dialect.traits().table_options);
}

std::string sql_schema(const SqlDialect& dialect, const std::vector<SqlTable>& tables, bool reuses_inbox) {
  std::set<std::string> made;
  std::string out;
  const auto add = [&](const std::string& name, const std::string& text) {
    if (made.insert(name).second) out += (out.empty() ? "" : "\n") + text;
  };
  for (const SqlTable& table : tables) {
    if (table.mode == SqlMode::inbox) add(table.inbox, inbox_schema(dialect, table.inbox, reuses_inbox));
    add(table.name, table_schema(dialect, table));
  }
  return out;
}

std::optional<std::size_t> key_column(std::span<const SqlColumn> columns) {
  const auto found = std::ranges::find(columns, ColumnSource::key, &SqlColumn::source);
  return found == columns.end() ? std::nullopt : std::optional(static_cast<std::size_t>(found - columns.begin()));
}

SqlTable with_optional_columns(SqlTable table, const SqlLayout& layout) {
  for (const std::size_t i : layout.optional) table.columns.push_back(table.optional_columns.at(i));
  table.optional_columns.clear();
  if (is_versioned_by_arrival(table)) table.version_column = kArrivalColumn;
  return table;
}

std::vector<SqlColumnFact> table_facts(const SqlDialect& dialect, const SqlRows& answer) {
  constexpr std::size_t kCells = 8;
  std::vector<SqlColumnFact> facts;
  for (const auto& row : answer.rows) {
    if (row.size() < kCells || !row[0]) continue;
    const auto yes = [&row](std::size_t cell) { return row[cell] == "y"; };
    facts.push_back({*row[0], yes(1), yes(2), yes(3), yes(4), yes(5), yes(6), dialect.parse_type(row[7].value_or(""))});
    const std::string privileges = row.size() > kCells ? row[kCells].value_or("") : "";
    facts.back().readable = privileges.find("select") != std::string::npos;
    facts.back().writable = privileges.find("insert") != std::string::npos;
    facts.back().updatable = privileges.find("update") != std::string::npos;
    facts.back().managed = privileges.find("managed") != std::string::npos;
  }
  // If no column has a privilege, the catalog may just not show it. The server then decides.
  for (const auto privilege : {&SqlColumnFact::readable, &SqlColumnFact::writable, &SqlColumnFact::updatable}) {
    if (std::ranges::any_of(facts, privilege)) continue;
    for (SqlColumnFact& fact : facts) fact.*privilege = true;
  }
  return facts;
}

}  // namespace holdfast
