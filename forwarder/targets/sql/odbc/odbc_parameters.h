// Converts a statement and its values to ODBC's placeholders and column-wise parameter arrays. Pure.
//
// The arrays are copies, so a driver call that is abandoned cannot read a record that was released.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "forwarder/targets/sql/model/sql_connection.h"

namespace holdfast {

// The values of one placeholder, one for each row.
struct OdbcParameter {
  // Text is UTF-16 unless all of it is ASCII. A driver would read other 8-bit text in the character set of its locale.
  enum class Type : std::uint8_t { ascii, utf16, binary };
  Type type = Type::ascii;
  bool is_long = false;    // beyond Oracle's VARCHAR2 or RAW
  std::size_t stride = 0;  // bytes from one value to the next
  Bytes buffer;
  std::vector<long> lengths;  // in bytes, or kNull
  static constexpr long kNull = -1;
};

// What one execution sends.
struct OdbcArray {
  std::size_t rows = 1;
  std::vector<OdbcParameter> parameters;
};

struct OdbcStatement {
  std::string text;
  std::vector<OdbcArray> arrays;  // none if it has no values
  bool needs_row_count = false;   // an array has failed unless the driver counts each of its rows as written
};

// `values` holds `rows` rows, one after the other. "$1" in the text becomes "?", and may be repeated. Rows are split
// into several arrays where padding would waste memory, and a row with a value above `max_array_value` goes alone.
OdbcStatement odbc_statement(const std::string& text, std::span<const SqlValue> values, std::size_t rows,
                             std::size_t max_array_value);

}  // namespace holdfast
