#include "forwarder/targets/sql/sql_preview.h"

#include <algorithm>
#include <utility>

#include "crypto/text.h"
#include "forwarder/targets/sql/model/sql_dialect.h"
#include "forwarder/targets/sql/model/sql_fit.h"
#include "forwarder/targets/sql/model/sql_name.h"
#include "forwarder/targets/sql/model/sql_row.h"
#include "forwarder/targets/sql/sql_target.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// parse_type() expects a type as the catalog prints it, and `types` has it as the user typed it.
std::string catalog_spelling(const SqlDialect& dialect, std::string_view typed) {
  std::string text = in_lower_case(sql_trimmed(typed));
  for (const char* clause : {" not ", " null", " default", " primary", " unique", " check", " references", " collate"})
    text.resize(std::min(text.size(), text.find(clause)));
  for (const std::string_view padded : {", ", " ,", "( ", " )"}) {
    for (std::size_t at = 0; (at = text.find(padded)) != std::string::npos;) text.erase(at + padded.find(' '), 1);
  }
  if (dialect.traits().upper_case_names) {
    text = catalog_name(dialect, std::move(text));
    return text == "INTEGER" || text == "INT" ? "NUMBER(38,0)" : text;
  }
  const std::string name = text.substr(0, text.find_first_of(" (["));
  if (name == "timestamptz" || name == "timetz")
    return text.insert(std::min(text.size(), text.find('[')), " with time zone").erase(name.size() - 2, 2);
  for (const auto& [alias, meant] : {std::pair("int2", "smallint"),
                                     {"int4", "int"},
                                     {"int8", "bigint"},
                                     {"float4", "real"},
                                     {"float8", "double precision"}}) {
    if (name == alias) return text.replace(0, name.size(), meant);
  }
  const bool is_mysql = dialect.traits().numeric_booleans;
  if (text == "decimal" || text == "numeric") return is_mysql ? "decimal(10,0)" : "numeric";
  return is_mysql && name.starts_with("bool") ? "tinyint(1)" : text;
}

PreviewCell preview_cell(const SqlColumn& column, const SqlValue& value, const Envelope& envelope, const SqlRow& row) {
  if (value.form == SqlValue::Form::null) {
    if (column.is_other_fields) return {column.name, std::nullopt, "no field lacks a column"};
    const std::string why = explain_null_field(column, envelope, row);
    return {column.name, std::nullopt, why.empty() ? "the message has no value for `" + column.source_text + '`' : why};
  }
  const std::string_view text = as_text(value.view());
  return {column.name, is_utf8(text) ? std::string(text) : "\\x" + to_hex(value.view())};
}

std::string note_on_untyped_columns(const SqlTable& table) {
  std::string names;
  for (const SqlColumn& column : table.columns) {
    if (column.type.empty() && column.reads_json() && !column.time_format && !column.time_unit)
      names.append(names.empty() ? "" : ", ").append(column.name);
  }
  return names.empty() ? "" : "these columns are not in `types`, so they are shown as text: " + names;
}

std::string note_on_time_zone(const SqlTable& table, const std::vector<SqlType>& types) {
  for (std::size_t i = 0; i < types.size(); ++i) {
    const SqlColumn& column = table.columns[i];
    if (!column.time_format && (types[i].kind != SqlType::Kind::timestamp || !takes_unix_times(column))) continue;
    if (column.time_zone)
      return "table " + table.name + " reads times without an offset as " + column.time_zone->name();
  }
  return "";
}

}  // namespace

TargetPreview preview_sql(const SqlDialect& dialect, const SqlTargetOptions& options, const Delivery& delivery) {
  const Envelope& envelope = delivery.record->envelope;
  const auto number = table_for(options.tables, envelope.subject);
  if (!number) return {.failure = hold_lane("no_table_for_subject")};
  SqlTable table = options.tables[*number];
  std::ranges::copy_if(table.optional_columns, std::back_inserter(table.columns), &SqlColumn::is_other_fields);
  std::vector<SqlType> types;
  types.reserve(table.columns.size());
  for (const SqlColumn& column : table.columns)
    types.push_back(dialect.parse_type(catalog_spelling(dialect, sql_column_type(dialect, column))));
  const auto made = sql_row(dialect, table, options.site, delivery, 0, types);
  if (const auto* refusal = std::get_if<Outcome>(&made)) return {.failure = *refusal, .table = table.name};
  std::vector<PreviewRow> rows;
  for (const SqlRow& row : std::get<SqlRow>(made).table_rows()) {
    PreviewRow& cells = rows.emplace_back();
    if (table.effect_key) cells.push_back({table.effect_column, row.effect});
    for (std::size_t i = 0; i < table.columns.size(); ++i) {
      const SqlColumn& column = table.columns[i];
      const bool is_dropped = std::ranges::count(row.dropped_infinity, i) > 0;
      cells.push_back(is_dropped ? PreviewCell{column.name, std::nullopt, "the column cannot store Infinity"}
                                 : preview_cell(column, row.values[i], envelope, row));
    }
  }
  std::string note = note_on_untyped_columns(table);
  if (const std::string zone = note_on_time_zone(table, types); !zone.empty())
    note.append(note.empty() ? "" : "; ").append(zone);
  for (const SqlColumn& column : table.optional_columns) {
    if (!column.is_whole_payload()) continue;
    note.append(note.empty() ? "" : "; ")
        .append("if the table has the column " + column.name + ", it gets the whole payload");
  }
  return {.table = table.name, .rows = std::move(rows), .note = std::move(note)};
}

}  // namespace holdfast
