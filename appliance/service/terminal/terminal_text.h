// Makes a producer's text safe to print. A terminal would act on C0 and C1 controls and DEL. Bidirectional controls,
// line separators and U+FEFF would reorder or hide text. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace holdfast {

// Writes those characters as \x1b or \u202e, and bytes that are not UTF-8 as \xff. Keeps tabs and newlines.
std::string escape_text(std::string_view text);
// The same, and escapes newlines too.
std::string escape_line(std::string_view text);
// Writes those characters as \u escapes in serialized JSON, which keeps its value.
std::string escape_json(std::string_view json);

// Escaped cells in left-aligned columns. There is at least one line, and all have the same number of cells.
using TableLine = std::vector<std::string>;
std::string aligned_table(const std::vector<TableLine>& lines);

}  // namespace holdfast
