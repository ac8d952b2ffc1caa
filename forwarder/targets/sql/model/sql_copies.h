// How a table finds and corrects the rows of a refill's copies (K13 and K12 in appliance/service/refill/RULES.md): the
// statements, and what the operator is told. Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "forwarder/targets/sql/model/sql_statement.h"

namespace holdfast {

// The column in which a copy's row is looked up, also an optional one. Empty if there is none, or the mode needs none.
std::string lookup_column(const SqlTable& table);
// Empty without a lookup_column(). It has no semicolon.
std::string lookup_index_statement(const SqlDialect& dialect, const SqlTable& table);
// Returns a row if any has no key, and so could be a copy's.
std::string keyless_row_statement(const SqlDialect& dialect, const std::string& table, const std::string& key);
// Returns so many effect keys, each with the value of the column `key`.
std::string makers_statement(const SqlDialect& dialect, const SqlTable& table, const std::string& key,
                             std::size_t effects);

// Names the tables without restores_rows(), and the remedy. Empty if there are none.
std::string describe_standing_claims(const std::vector<SqlTable>& tables);

// Whether the effect key alone shows which record made a row.
bool effect_names_record(const SqlTable& table);
// Whether a record's rows cannot be told apart, so that they are deleted and inserted.
bool replaces_by_deletion(const SqlTable& table);
std::string delete_statement(const SqlDialect& dialect, const std::string& table, const std::string& key,
                             std::size_t keys);
// For one row, its values are the columns and then the key. For more, they are each column's pairs of key and value,
// and then the keys.
std::string replace_statement(const SqlDialect& dialect, const SqlTable& table, const SqlLayout& layout,
                              const std::vector<std::size_t>& columns, const std::string& key, std::size_t rows);
// Why --replace cannot correct the table as the server has it. Empty if it can.
std::string why_not_replaceable(const SqlTable& table, const SqlLayout& layout);
// For TargetFactory::replaced_by_refill().
Result<std::string> describe_replacement(const std::vector<SqlTable>& tables);

}  // namespace holdfast
