// Whether a stored row says the same as a record with its effect key. Pure.
#pragma once

#include <string>
#include <vector>

#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

// Such a column is compared too, because the numbers 1.1 and 1.10 give one key.
bool is_part_of_effect_key(const SqlTable& table, const SqlColumn& column);

// The indexes of the columns that must agree: those from the payload's fields, without SqlColumn::may_differ. If no
// field but the key's is stored, a column with the whole payload counts. Empty in a mode that does not compare.
std::vector<std::size_t> compared_columns(const SqlTable& table);

// How a SELECT must name the column for is_stored_as().
std::string compared_expression(const SqlDialect& dialect, const SqlColumn& column, const SqlType& type);

// Whether a column of this type holds `stored` after it was sent `sent`. It knows how servers respell and round
// numbers, times and JSON. For other types, false may only mean that the server has another spelling.
bool is_stored_as(const SqlDialect& dialect, const SqlType& type, const SqlValue& sent, const SqlCell& stored);

}  // namespace holdfast
