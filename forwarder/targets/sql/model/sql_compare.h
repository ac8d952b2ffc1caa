// Whether a stored value is the one that a record would write, and all of what the record said. Pure.
#pragma once

#include <string>

#include "forwarder/targets/sql/model/sql_connection.h"
#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

// Such a column is compared too, because the numbers 1.1 and 1.10 give one key.
bool is_part_of_effect_key(const SqlTable& table, const SqlColumn& column);

// How a SELECT must name the column for is_stored_as().
std::string compared_expression(const SqlDialect& dialect, const SqlColumn& column, const SqlType& type);

// Whether a column of this type holds `stored` after it was sent `sent`. It knows how servers respell and round
// numbers, times and JSON. For other types, false may only mean that the server has another spelling.
bool is_stored_as(const SqlDialect& dialect, const SqlType& type, const SqlValue& sent, const SqlCell& stored);

// Whether the column keeps all of a field's value `given`, which fit_to_column() has rewritten as `sent`. It need not
// keep the spelling of a number or the offset of a time. In doubt, the result is false.
bool keeps_whole_value(const SqlDialect& dialect, const SqlColumn& column, const SqlType& type, std::string_view given,
                       std::string_view sent);

}  // namespace holdfast
