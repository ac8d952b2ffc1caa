// Column types, and the checks that keep a database from silently storing another value than it was sent.
//
// Both databases round numbers, drop time zone offsets and cut trailing spaces without an error, even in strict mode.
// Only such cases are handled here; sql_fit.h and the dialects add what a server is sure to refuse. Left to it is
// the precision of seconds, and of floating-point numbers other than whole ones beyond a double. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "forwarder/targets/sql/model/sql_connection.h"

namespace holdfast {

struct SqlType {
  enum class Kind : std::uint8_t { other, text, binary, decimal, floating, timestamp, date, time, json };
  Kind kind = Kind::other;            // decimal includes integers
  std::optional<int> scale;           // digits that a decimal keeps after the point
  std::optional<int> whole_digits;    // that a numeric(p,s) has before the point
  std::optional<std::size_t> length;  // of text and binary
  bool length_in_bytes = false;       // otherwise in characters
  bool padded = false;                // BINARY(n)
  bool zoned = false;                 // PostgreSQL's "with time zone"
  bool is_instant = false;            // a timestamp that is a point in time, whatever the session's zone
  bool bound_last = false;            // Oracle's LOBs: no other long value may be bound after one (ORA-24816)
  bool checks_json = false;           // MariaDB's JSON, which is text with a constraint
  std::string declaration;
  std::string name;     // the first word of the declaration
  std::string largest;  // the maximum of an integer type; not for Oracle Database

  bool holds_json() const { return kind == Kind::json || checks_json; }
  bool holds_time() const { return kind == Kind::timestamp || kind == Kind::date || kind == Kind::time; }
  bool is_number() const { return kind == Kind::decimal || kind == Kind::floating; }
  bool is_array() const { return declaration.ends_with("[]"); }
  bool operator==(const SqlType&) const = default;
};

// From the type as the catalog prints it: "numeric(12,2)", "int(10) unsigned".
SqlType parse_sql_type(const std::string& declaration);

// Without the white space that a server ignores around a number or a time.
std::string_view sql_trimmed(std::string_view text);

// Rewrites `value` into the form that the column reads correctly. Returns false if the column would store something
// else. `value` is not NULL, and is text unless the column is binary.
bool fit_sql_value(const SqlType& type, bool allow_rounding, SqlValue& value);

}  // namespace holdfast
