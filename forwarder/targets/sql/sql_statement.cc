#include "forwarder/targets/sql/sql_statement.h"

#include "forwarder/targets/sql/sql_dialect.h"
#include "forwarder/targets/sql/sql_name.h"
#include "forwarder/targets/sql/sql_row.h"
#include "forwarder/targets/sql/sql_schema.h"

namespace holdfast {
namespace {

// "(?, ?)", its places numbered from `first`.
void append_places(std::string& out, const SqlDialect& dialect, std::size_t first, std::size_t count) {
  out.push_back('(');
  for (std::size_t i = 0; i < count; ++i) {
    if (i > 0) out.push_back(',');
    dialect.append_place(out, first + i);
  }
  out.push_back(')');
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

std::string insert_statement(const SqlDialect& dialect, const SqlInto& into, std::size_t rows, const std::string& alias,
                             std::size_t before) {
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

std::string existing_statement(const SqlDialect& dialect, const std::string& table, const std::string& key, bool digest,
                               std::size_t keys) {
  const std::string name = quoted(dialect, key);
  std::string out = "SELECT " + name;
  if (digest) out += ", " + dialect.hexadecimal(quoted(dialect, kDigestColumn), false);
  out += " FROM " + quoted(dialect, table) + " WHERE " + name + " IN ";
  append_places(out, dialect, 1, keys);
  return out;
}

}  // namespace holdfast
