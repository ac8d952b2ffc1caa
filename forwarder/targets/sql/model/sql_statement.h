// The statements of a batch, as text with places for values: names come from the configuration and are quoted, values
// are never in it. Those that differ between databases are in SqlDialect. Pure.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_schema.h"

namespace holdfast {

// Versions in a text column: two numbers compare as numbers, two RFC 3339 times as times, and all else as text.
// The patterns match only what can be cast: a stored version that fails the cast would reject every later record.
inline constexpr const char* kNumberPattern =
    "'^-?([0-9]{1,35}([.][0-9]{1,30})?|[0-9]([.][0-9]{1,20})?[eE][+-]?[0-2]?[0-9])$'";
inline constexpr const char* kTimePattern =
    "'^[12][0-9]([0-9]{2}-((0[1-9]|1[0-2])-(0[1-9]|1[0-9]|2[0-8])|(0[13-9]|1[0-2])-(29|30)|(0[13578]|1[02])-31)"
    "|(0[48]|[2468][048]|[13579][26])-02-29)"
    "T([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.][0-9]{1,9})?(Z|[+-](0[0-9]|1[0-4]):[0-5][0-9])$'";

// (Columns and table of an INSERT.)
struct SqlInto {
  std::string table;
  std::vector<std::string> columns;
  std::string packed{};  // if not empty, it replaces VALUES: see SqlConnection::pack_rows()
};

// The indexes of the table's columns in the order in which they are bound: as configured, but with SqlType::bound_last
// at the end.
std::vector<std::size_t> column_order(const SqlTable& table, const SqlLayout& layout);

// What the rows of `table` are made of, in the order of their values: the effect's key, the digest, the columns.
SqlInto into_table(const SqlTable& table, const SqlLayout& layout = {});
// Likewise for its inbox.
SqlInto into_inbox(const SqlTable& table, bool digest, bool owner = false);

// `before`: places of the statement that come before its own.
std::string insert_statement(const SqlDialect& dialect, const SqlInto& into, std::size_t rows,
                             const std::string& alias = "", std::size_t before = 0);
// The keys that are there, of so many, and if wanted their digests in hexadecimal and then their owners.
std::string existing_statement(const SqlDialect& dialect, const std::string& table, const std::string& key, bool digest,
                               std::size_t keys, bool owner = false);
// Returns so many effect keys, each with the fetched_columns() of its row.
std::string contents_statement(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout,
                               std::size_t keys);
// Returns one row with a value for each type. Needs SqlTraits::casts_to_column_types.
std::string casts_statement(const SqlDialect& dialect, std::span<const SqlType* const> types);
// Returns so many effect keys, and their versions if those are wanted.
std::string versions_statement(const SqlDialect& dialect, const SqlTable& table, bool versions, std::size_t keys);
// Updates one row. Its values are the updated columns in column_order(), the effect key, and then the version, unless
// that is text: the caller compares those.
std::string update_statement(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout);

}  // namespace holdfast
