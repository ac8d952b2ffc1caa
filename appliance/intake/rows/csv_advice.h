// Guesses the settings for a CSV file whose header was not found. A person checks the guess. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "appliance/intake/rows/csv_options.h"
#include "appliance/intake/rows/line_splitter.h"

namespace holdfast {

// Text like "`csv = { header_line = 6 }`". The arguments are those of find_csv_layout(). Rows above `from_line` do not
// count.
std::string suggest_csv_settings(const CsvOptions& options, const LineSplitter& lines, std::string_view text,
                                 std::uint64_t from_line);

// Why the search has found no header.
std::string explain_missing_csv_header(const CsvOptions& options, const LineSplitter& lines, std::string_view text);

}  // namespace holdfast
