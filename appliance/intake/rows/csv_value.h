// What the text of a CSV cell means: a number, a date or time, no value, or a string. Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "crypto/bytes.h"

namespace holdfast {

struct CsvNumberStyle {
  char decimal = '.';
  bool is_padded = false;  // the file writes all numbers with leading zeros, so those mark no identifier
};

struct CsvNumber {
  std::size_t size = 0, whole_digits = 0;  // as JSON
  bool has_mark = false, is_grouped = false, has_leading_zero = false;
};

std::optional<CsvNumber> parse_csv_number(std::string_view cell, char decimal);
// Whether the cell is a number with either decimal mark, or begins with a date or a time.
bool is_csv_measurement(std::string_view cell);
bool is_csv_nan(std::string_view cell);

// What the cells of a column have shown so far about each mark. The examples are for the point.
struct CsvColumn {
  struct Signs {
    bool has_fraction = false, has_groups = false;    // like 1.5, and like 1.234,5
    bool has_either = false, has_low_either = false;  // like 12.345, and with one digit before the mark
  };
  Signs point, comma;
  bool has_hundreds = false;  // like 998

  // Returns the cell's decimal mark if it is certain, and otherwise 0.
  char add(std::string_view cell);
  const Signs& signs(char mark) const { return mark == '.' ? point : comma; }
  bool is_grouped_by(char mark) const;
};

// Makes a JSON object of each row.
class CsvObjects {
 public:
  void set_names(std::span<const std::string> names);
  std::size_t columns() const { return members_.size(); }
  // The cells are UTF-8. `seen` has an element for each name, and learns from them.
  Bytes of(std::span<const std::string_view> cells, CsvNumberStyle style, std::span<const std::string> missing,
           std::span<CsvColumn> seen);

 private:
  std::vector<std::string> members_;  // the text before each column's value
  std::string json_;
};

}  // namespace holdfast
