// The versions of an upsert that are stored as text (docs/reference/targets/sql.md). Pure.
#pragma once

#include <string>
#include <string_view>

#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"
#include "spool/due.h"

namespace holdfast {

// Two numbers compare as numbers, two RFC 3339 times as times, and anything else as text. NULL is older than any text.
bool version_at_least(const SqlValue& sent, std::string_view held);

// Without `version_column`, the version says when the record was first accepted. A row keeps its values only on proof
// that it is newer, so a wrong clock or a new spool does not freeze it.
//
// The text is "TIME SEQUENCE COLUMNS SITE": the nanoseconds since 1970 in 19 digits, the first spool sequence in 20
// digits, and the sum of the CRC-32C of the updated columns' names in 8 hexadecimal digits. The site, with the space
// before it, is there only if its clock was trusted.
inline constexpr const char* kArrivalColumn = "holdfast_version";

// The optional column that an upsert gets by default.
SqlColumn arrival_column();
bool is_arrival_column(const SqlColumn& column);
// `table` is a result of with_optional_columns().
bool is_versioned_by_arrival(const SqlTable& table);
// Whether the configured table is an upsert without `version_column`. A second device accepts its copy of a message
// later, so such a table claims the records whose key a producer chose, if the server has the inbox.
bool claims_upserts(const SqlTable& table);

// `site` has accepted the record.
std::string arrival_version(const SqlTable& table, const DueRecord& record, std::string_view site);

// Whether a record with the version `sent` updates a row that has `held`. It does if it writes other columns, or has a
// later time. It also does if its sequence is not lower, unless trusted clocks of two sites gave the times.
bool arrival_wins(std::string_view sent, std::string_view held);
// The same rule as a condition for PostgreSQL and MySQL, from two expressions.
std::string arrival_condition(const std::string& sent, const std::string& held);

}  // namespace holdfast
