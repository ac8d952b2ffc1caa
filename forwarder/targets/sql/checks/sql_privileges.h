// The privileges that a target's user needs (docs/reference/targets/sql.md, "Privileges"): as GRANT statements, and as
// a check on the server that writes nothing.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "forwarder/targets/sql/model/sql_dialect.h"

namespace holdfast {

// For the table and its inbox, unless that is optional.
std::vector<SqlNeed> delivery_needs(const SqlTable& table);
std::vector<SqlNeed> inbox_needs(const SqlTable& table);
std::vector<SqlNeed> certification_needs(const SqlTable& table);

// To follow sql_schema(). What only certification needs is in comments, as is the index for refills without
// `with_index`. Pure.
std::string sql_grants(const SqlDialect& dialect, const std::vector<SqlTable>& tables, const std::string& user,
                       bool with_index = false);

// Describes the first privilege that the user lacks, like "INSERT on table rows". Empty if there is none, or if the
// server does not show it. Costs a round trip per privilege. An error means that the connection failed.
Result<std::string> missing_privilege(const SqlDialect& dialect, SqlConnection& connection,
                                      const std::vector<SqlNeed>& needs);

// For HasTables::check_replacement(). A table that takes no record at all is left to the delivery.
Result<void> check_may_replace(const SqlDialect& dialect, SqlConnection& connection, const SqlTable& table);

// For HasTables::missing_lookup_grants(). Empty if the user may read the table's key column, or it has none.
Result<std::string> missing_lookup_grant(const SqlDialect& dialect, SqlConnection& connection, const SqlTable& table,
                                         const std::string& user);

// Of a table, like "INSERT".
const char* privilege_name(SqlNeed::Kind kind);

// `text` between two of `mark`, with each `mark` in it doubled.
std::string enclosed(char mark, std::string_view text);

}  // namespace holdfast
