// Makes an INSERT on PostgreSQL fail if a column no longer has the type that its values were made for. The server would
// otherwise convert them from the old type, which arrays name and prepared statements keep, and store "007" as "7".
// Pure.
#pragma once

#include <string>

#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_schema.h"

namespace holdfast {

// The last VALUES or packed rows of `statement` must be those of into_table(). It then fails with SQLSTATE 2201W, for
// a negative LIMIT. The check runs while the statement holds its lock, so no ALTER TABLE can come between the two.
std::string with_type_guard(std::string statement, const SqlTable& table, const SqlLayout& layout);

}  // namespace holdfast
