// Finds a CSV file's decimal mark from its numbers (RULES.md). Pure.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_reader.h"
#include "spool/base/result.h"

namespace holdfast {

// The rest of a sentence about a line.
inline constexpr const char* kUnclearDecimalMark =
    R"(has a number whose decimal mark is unclear; set `decimal` to "." or "," in the source's table `csv`)";

class DecimalMarkSearch {
 public:
  void add(CsvCells row, std::span<const std::string> header);
  // Nothing if the rows have no mark. Fails if they conflict, or if a mark may as well separate thousands.
  Result<std::optional<char>> mark(char delimiter) const;

 private:
  struct Signs {
    bool is_certain = false, is_possible = false;  // like 1.5, and like 1.004
  };
  struct Column {
    bool has_whole = false, has_possible_point = false;
  };

  Signs point_, comma_;
  std::vector<Column> columns_;
};

}  // namespace holdfast
