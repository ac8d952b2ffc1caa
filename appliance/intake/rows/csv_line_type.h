// What a line is in a CSV table of measurements (docs/reference/sources/csv.md). Pure.
//
// A line of text is a header or a row only on evidence. Any other is quarantined, whichever names apply below it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "appliance/intake/rows/csv_reader.h"

namespace holdfast {

enum class CsvLineType : std::uint8_t {
  row,
  header,
  units,
  remark,
  possible_header,  // the next row decides
  doubtful,         // quarantined, so that the owner learns that the columns may have changed
  doubtful_header,  // applies, but is also quarantined, because it may be a message
};

// The cells of the file's first header, and of the one that applies to a line.
struct CsvHeaders {
  std::span<const std::string> first, current;
  bool has_labels = false;  // as in CsvLayout

  // How many different cells are names in either.
  std::size_t count_names(CsvCells cells) const;
};

std::size_t count_filled_cells(CsvCells cells);

bool reads_as_csv_message(CsvCells cells, std::span<const std::string> header);
// Whether a cell is a number, a date, a time or NaN.
bool has_csv_value(CsvCells cells);

// `is_below_header`: no row lies between the header and the line.
CsvLineType csv_line_type(const CsvRecord& line, const CsvHeaders& headers, bool is_below_header);

// Resolves a `possible_header`. `row` is the next line with a value, or null if there is none.
CsvLineType resolve_csv_header(const CsvRecord& line, const CsvRecord* row, const CsvHeaders& headers);

}  // namespace holdfast
