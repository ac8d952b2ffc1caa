// What a line is in a CSV table of measurements (docs/reference/sources/csv.md). Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "appliance/intake/rows/csv_reader.h"

namespace holdfast {

enum class CsvLineType : std::uint8_t { row, header, units, remark };

// `header` has the cells of the header above the line. `is_below_header`: no row lies between the two.
CsvLineType csv_line_type(const CsvRecord& line, std::span<const std::string> header, bool is_below_header);

}  // namespace holdfast
