// Finds a CSV file's decimal mark from its numbers (RULES.md). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_reader.h"
#include "appliance/intake/rows/csv_value.h"
#include "spool/base/result.h"

namespace holdfast {

// The rest of a sentence about a line.
inline constexpr const char* kUnclearDecimalMark =
    R"(has a number whose decimal mark is unclear; set `decimal` to "." or "," in the source's table `csv`)";

class DecimalMarkSearch {
 public:
  explicit DecimalMarkSearch(std::size_t columns = 0) : columns_(columns) {}

  void add(CsvCells row, std::span<const std::string> header);
  // Nothing if the rows have no mark. Fails with the rest of a sentence about a line if the mark may as well separate
  // thousands, or if the rows contradict the `setting`.
  Result<std::optional<char>> mark(char delimiter, std::optional<char> setting) const;
  std::span<CsvColumn> columns() { return columns_; }

 private:
  std::size_t point_rows_ = 0, comma_rows_ = 0;  // in which that mark is certain
  bool is_comma_first_ = false;
  std::vector<CsvColumn> columns_;
};

}  // namespace holdfast
