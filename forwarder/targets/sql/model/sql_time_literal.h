// Converts the times inside PostgreSQL's literals of ranges and arrays, which the server would read with its own rules
// for zones. The server still checks the literal's structure. Pure, and linear in the text.
#pragma once

#include "forwarder/targets/sql/model/sql_json.h"

namespace holdfast {

// Rewrites each element of `value` with `fit`, or returns why one does not fit. Does nothing unless `type` is a range
// or multirange of times, or an array of those or of times.
std::optional<std::string> fit_time_literal(const SqlType& type, const FitSqlElement& fit, SqlValue& value);

}  // namespace holdfast
