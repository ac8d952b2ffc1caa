#include "forwarder/targets/sql/model/sql_statement.h"

#include <algorithm>
#include <numeric>

#include "forwarder/targets/sql/model/sql_compare.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_repeat.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/model/sql_schema.h"
#include "spool/base/ascii.h"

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

// Selects the key, and the expression `also` unless it is empty.
std::string select_by_keys(const SqlDialect& dialect, const std::string& table, const std::string& key,
                           const std::string& also, std::size_t keys) {
  const std::string name = quoted(dialect, key);
  std::string out = "SELECT " + name + (also.empty() ? "" : ", ") + also;
  out += " FROM " + quoted(dialect, table) + " WHERE " + name + " IN ";
  append_places(out, dialect, 1, keys);
  return out;
}

}  // namespace

std::vector<std::size_t> column_order(const SqlTable& table, const SqlLayout& layout) {
  std::vector<std::size_t> order(table.columns.size());
  std::iota(order.begin(), order.end(), 0);
  if (layout.types.size() == order.size())
    std::stable_partition(order.begin(), order.end(), [&](std::size_t i) { return !layout.types[i].bound_last; });
  return order;
}

SqlInto into_table(const SqlTable& table, const SqlLayout& layout) {
  SqlInto into{table.name, {}};
  if (table.effect_key) into.columns.push_back(table.effect_column);
  if (table.mode == SqlMode::insert) into.columns.emplace_back(kDigestColumn);
  for (const std::size_t i : column_order(table, layout)) into.columns.push_back(table.columns[i].name);
  return into;
}

SqlInto into_inbox(const SqlTable& table, bool digest, bool owner) {
  SqlInto into{table.inbox, {kInboxKey}};
  if (digest) into.columns.emplace_back(kDigestColumn);
  if (owner) into.columns.emplace_back(kOwnerColumn);
  return into;
}

std::string insert_statement(const SqlDialect& dialect, const SqlInto& into, std::size_t rows, const std::string& alias,
                             std::size_t before) {
  std::string out = "INSERT INTO " + quoted(dialect, into.table) + alias + " (";
  for (const std::string& column : into.columns) {
    if (&column != &into.columns.front()) out += ", ";
    out += quoted(dialect, column);
  }
  if (!into.packed.empty()) return out + ") " + into.packed;
  out += ") VALUES ";
  const std::size_t columns = into.columns.size();
  for (std::size_t row = 0; row < rows; ++row) {
    if (row > 0) out.push_back(',');
    append_places(out, dialect, before + row * columns + 1, columns);
  }
  return out;
}

std::string existing_statement(const SqlDialect& dialect, const std::string& table, const std::string& key, bool digest,
                               std::size_t keys, bool owner) {
  std::string also = digest ? dialect.hexadecimal(quoted(dialect, kDigestColumn), false) : "";
  if (owner) also += ", " + quoted(dialect, kOwnerColumn);
  return select_by_keys(dialect, table, key, also, keys);
}

std::string contents_statement(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout,
                               std::size_t keys) {
  const std::string columns = join_each(fetched_columns(table, layout), ", ", [&](std::size_t i) {
    return compared_expression(dialect, table.columns[i], layout.types.at(i));
  });
  return select_by_keys(dialect, table.name, table.effect_column, columns, keys);
}

std::string casts_statement(const SqlDialect& dialect, std::span<const SqlType* const> types) {
  std::string out;
  for (std::size_t i = 0; i < types.size(); ++i) {
    out += i == 0 ? "SELECT CAST(" : ", CAST(";
    dialect.append_place(out, i + 1);
    out += " AS " + types[i]->declaration + ')';
  }
  return out;
}

std::string versions_statement(const SqlDialect& dialect, const SqlTable& table, bool versions, std::size_t keys) {
  const std::string also = versions ? quoted(dialect, table.version_column) : "";
  return select_by_keys(dialect, table.name, table.effect_column, also, keys);
}

std::string update_statement(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout) {
  std::string out = "UPDATE " + quoted(dialect, table.name);
  std::size_t places = 0;
  const auto append = [&](const std::string& before, const std::string& column, const char* relation) {
    out.append(before).append(quoted(dialect, column)).append(relation);
    dialect.append_place(out, ++places);
  };
  for (const std::size_t i : column_order(table, layout)) {
    if (table.columns[i].updated) append(places == 0 ? " SET " : ", ", table.columns[i].name, " = ");
  }
  append(" WHERE ", table.effect_column, " = ");
  if (table.version_column.empty() || layout.text_version) return out;
  append(" AND (" + quoted(dialect, table.version_column) + " IS NULL OR ", table.version_column, " <= ");
  return out + ')';
}

}  // namespace holdfast
