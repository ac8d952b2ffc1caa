// Converts JSON values to SQL values, and JSON arrays to PostgreSQL's arrays. Pure.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <variant>

#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_type.h"
#include "spool/record/payload_field.h"

namespace holdfast {

// Whether a number goes into the column as it is written, like the version 1.10.
inline bool keeps_spelling(const SqlType* type) {
  return type != nullptr && type->kind == SqlType::Kind::text && !type->holds_json();
}

// What to pass to fit_to_column(). Fails with `field_object` or `field_array` if the type cannot hold that, and with
// `unencodable` for a NUL. `type` is null if it is not known.
std::variant<SqlValue, Reason> sql_value_of_json(const SqlDialect& dialect, const SqlType* type, JsonValue value);

// The value with null for each Infinity that without_non_finite() has quoted, also within JSON or an array literal.
// Nothing if it has none.
std::optional<SqlValue> without_infinity(const SqlValue& value);

// For a literal of an array or a range.
void append_quoted_element(std::string& literal, const SqlValue& value);

// Rewrites an element, or returns why it does not fit.
using FitSqlElement = std::function<std::optional<std::string>(const SqlType& type, SqlValue& value)>;

// If `value` is a JSON array, rewrites it as a literal of the array type, or returns the cause and the remedy. Other
// text goes to fit_time_literal().
std::optional<std::string> fit_sql_array(const SqlDialect& dialect, const SqlType& type, const FitSqlElement& fit,
                                         SqlValue& value);

}  // namespace holdfast
