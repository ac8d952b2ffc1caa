#include "forwarder/targets/sql/model/sql_copies.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>

#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Hands out the placeholders of one statement in order.
struct PlaceCounter {
  std::string next() {
    std::string place;
    dialect.append_place(place, ++used);
    return place;
  }
  std::string list(std::size_t count) {
    std::string places = "(";
    for (std::size_t i = 0; i < count; ++i) places.append(i == 0 ? "" : ",").append(next());
    return places + ')';
  }

  const SqlDialect& dialect;
  std::size_t used = 0;
};

std::vector<SqlColumn> all_columns_of(const SqlTable& table) {
  std::vector<SqlColumn> columns = table.columns;
  columns.insert(columns.end(), table.optional_columns.begin(), table.optional_columns.end());
  return columns;
}

std::string why_replacing_would_restore(const SqlTable& table) {
  if (!replaces_by_deletion(table) || table.restores_rows()) return {};
  return "--replace inserts a record's rows anew in table " + table.name +
         ", also deleted ones; set refill_restores = true to allow that";
}

}  // namespace

std::string lookup_column(const SqlTable& table) {
  const std::vector<SqlColumn> columns = all_columns_of(table);
  const auto key = key_column(columns);
  return key && (table.mode == SqlMode::inbox || table.mode == SqlMode::append) ? columns[*key].name : "";
}

std::string lookup_index_statement(const SqlDialect& dialect, const SqlTable& table) {
  constexpr std::size_t kLongestStem = 52;  // a name has at most 63 bytes
  const std::string column = lookup_column(table);
  if (column.empty()) return {};
  const std::string name = split_table(table.name).table.substr(0, kLongestStem) + "_by_record";
  return fmt::format("CREATE INDEX {} ON {} ({})", quoted(dialect, name), quoted(dialect, table.name),
                     quoted(dialect, column));
}

std::string keyless_row_statement(const SqlDialect& dialect, const std::string& table, const std::string& key) {
  return fmt::format("SELECT 1 FROM {} WHERE {} IS NULL{}", quoted(dialect, table), quoted(dialect, key),
                     dialect.traits().first_row);
}

std::string makers_statement(const SqlDialect& dialect, const SqlTable& table, const std::string& key,
                             std::size_t effects) {
  return fmt::format("SELECT {0}, {1} FROM {2} WHERE {0} IN {3}", quoted(dialect, table.effect_column),
                     quoted(dialect, key), quoted(dialect, table.name), PlaceCounter{dialect}.list(effects));
}

std::string describe_standing_claims(const std::vector<SqlTable>& tables) {
  std::set<std::string> names;
  for (const SqlTable& table : tables) {
    if (!table.restores_rows()) names.insert(table.name);
  }
  if (names.empty()) return {};
  return fmt::format(
      "a refill restores no row of table {} that the inbox remembers. If lost rows may be inserted again, set "
      "refill_restores = true on the table, reload, and send them again",
      fmt::join(names, " or "));
}

bool effect_names_record(const SqlTable& table) {
  return table.effect_key && is_keyed_by_record(table);
}

bool replaces_by_deletion(const SqlTable& table) {
  return table.rows && !table.effect_key;
}

std::string delete_statement(const SqlDialect& dialect, const std::string& table, const std::string& key,
                             std::size_t keys) {
  return fmt::format("DELETE FROM {} WHERE {} IN {}", quoted(dialect, table), quoted(dialect, key),
                     PlaceCounter{dialect}.list(keys));
}

std::string replace_statement(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout,
                              const std::vector<std::size_t>& columns, const std::string& key, std::size_t rows) {
  PlaceCounter places{dialect};
  const std::string assignments = join_each(columns, ", ", [&](std::size_t column) {
    const std::string name = quoted(dialect, table.columns.at(column).name);
    if (rows == 1) return name + " = " + places.next();
    std::string text = name + " = CASE " + quoted(dialect, key);
    for (std::size_t i = 0; i < 2 * rows; ++i) text.append(i % 2 == 0 ? " WHEN " : " THEN ").append(places.next());
    // No row takes that branch, but it gives the parameters the column's type.
    if (dialect.traits().casts_to_column_types)
      text += " ELSE CAST(NULL AS " + layout.types.at(column).declaration + ')';
    return text + " END";
  });
  return fmt::format("UPDATE {} SET {} WHERE {} IN {}", quoted(dialect, table.name), assignments, quoted(dialect, key),
                     places.list(rows));
}

std::string why_not_replaceable(const SqlTable& table, const SqlLayout& layout) {
  if (effect_names_record(table) || layout.has_exact_key_column) return why_replacing_would_restore(table);
  return "--replace needs a column with the record's key, of the type that `holdfast target schema` prints, in table " +
         table.name + "; add it";
}

Result<std::string> describe_replacement(const std::vector<SqlTable>& tables) {
  for (const SqlTable& table : tables) {
    if (std::string why = why_replacing_would_restore(table); !why.empty())
      return Error{ErrorKind::invalid, std::move(why)};
    if (table.mode == SqlMode::upsert || effect_names_record(table) || key_column(all_columns_of(table))) continue;
    return Error{ErrorKind::invalid,
                 "table " + table.name +
                     " has no column with the source \"key\", so it does not show which rows a record made; refill a "
                     "new table instead"};
  }
  return join_each(tables, "; ", [](const SqlTable& table) -> std::string {
    if (table.mode == SqlMode::upsert) return "in table " + table.name + ", what any upsert of these records updates";
    if (replaces_by_deletion(table))
      return "in table " + table.name + ", the whole rows that these records made (needs DELETE)";
    std::vector<SqlColumn> columns = all_columns_of(table);
    std::erase_if(columns, [](const SqlColumn& column) { return column.source == ColumnSource::key; });
    return fmt::format("in table {}, the columns {} of the rows that these records made (needs UPDATE)", table.name,
                       join_each(columns, ", ", [](const SqlColumn& column) { return column.name; }));
  });
}

}  // namespace holdfast
