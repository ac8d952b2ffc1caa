// The settings `csv = { ... }` of a source with `split = "csv"`. Whatever is not set is detected in each file.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "appliance/intake/rows/charset.h"
#include "appliance/intake/rows/row_time.h"

namespace holdfast {

class ConfigTable;

inline constexpr std::size_t kMaxCsvColumns = 4096;

struct CsvOptions {
  std::optional<char> delimiter;
  std::optional<char> decimal;             // '.' or ','
  std::optional<std::size_t> header_line;  // from 1; 0 means that the file has no header
  std::optional<std::size_t> data_line;    // from 1
  std::vector<std::string> names;          // replace the header's names
  std::vector<std::string> missing;        // cells that mean "no value"
  RowTimeOptions time;
  std::vector<std::string> logger{};  // patterns for logger_in_titles()
  // Keys of the source itself.
  Charset encoding{};
  bool needs_line_ending = false;
};

// Reads the keys `csv` and `encoding` of a source's table, and reports wrong or contradictory settings to that table.
// Unless the source `splits_csv`, the first is an error and the second is not read.
CsvOptions read_csv_options(ConfigTable& source, bool splits_csv);

}  // namespace holdfast
