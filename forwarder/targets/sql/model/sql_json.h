// Converts JSON to SQL values: single values, PostgreSQL's arrays, and the remainder that no column holds. Pure.
#pragma once

#include <functional>
#include <optional>
#include <span>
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

// The value `field` of `json` without the fields whose texts begin at `held`, which is sorted. Empty if nothing is
// left. An array that loses an element becomes an object with the indexes as its keys, so that all paths stay the same.
std::string json_without(const JsonView& json, const JsonField& field, std::span<const char* const> held);

// Whether an object in the text has a key twice. A JSON column may keep only one of its values.
bool has_repeated_key(std::string_view json);

// For a literal of an array or a range.
void append_quoted_element(std::string& literal, const SqlValue& value);

// Rewrites an element, or returns why it does not fit.
using FitSqlElement = std::function<std::optional<std::string>(const SqlType& type, SqlValue& value)>;

// If `value` is a JSON array, rewrites it as a literal of the array type, or returns the cause and the remedy. Other
// text goes to fit_time_literal().
std::optional<std::string> fit_sql_array(const SqlDialect& dialect, const SqlType& type, const FitSqlElement& fit,
                                         SqlValue& value);

// Converts the times inside PostgreSQL's literals of ranges and arrays, which the server would read with its own rules
// for zones. The server still checks the literal's structure. It takes time linear in the text.
//
// Rewrites each element of `value` with `fit`, or returns why one does not fit. Does nothing unless `type` is a range
// or multirange of times, or an array of those or of times.
std::optional<std::string> fit_time_literal(const SqlType& type, const FitSqlElement& fit, SqlValue& value);

}  // namespace holdfast
