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

// Makes a JSON object of each row.
class CsvObjects {
 public:
  void set_names(std::span<const std::string> names);
  std::size_t columns() const { return members_.size(); }
  // The cells are UTF-8.
  Bytes of(std::span<const std::string_view> cells, CsvNumberStyle style, std::span<const std::string> missing);

 private:
  std::vector<std::string> members_;  // the text before each column's value
  std::string json_;
};

}  // namespace holdfast
