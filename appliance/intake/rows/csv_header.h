// Finds the delimiter, the header and the first row in the start of a CSV file (docs/reference/sources/csv.md). Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/rows/csv_options.h"
#include "appliance/intake/rows/csv_reader.h"
#include "appliance/intake/rows/line_splitter.h"

namespace holdfast {

struct CsvLayout {
  char delimiter = ',';
  std::uint64_t header_line = 0;  // from 1; 0 if there is none
  std::uint64_t data_line = 1;    // the number of the line that begins at `data_offset`
  std::size_t data_offset = 0;    // in bytes of the file, including a byte order mark
  std::vector<std::string> names;
  // The cells of the titles, the header and the units, which a logger writes again when it restarts.
  std::vector<std::vector<std::string>> heading;
  bool has_measurements = false;  // its first row has one, so a line of text may be something other than a row
  bool may_have_units = false;    // at `data_line`, because no setting says where the rows begin
  bool has_labels = false;        // its first row begins with text, like "Tea,4"
  friend bool operator==(const CsvLayout&, const CsvLayout&) = default;
};

Error undecodable_csv_line(const LineSplitter& lines, std::uint64_t line);

// Empty cells get a name, and repeated names a number.
std::vector<std::string> unique_column_names(CsvCells cells);

// `text` begins after the byte order mark, and so does the offset in the result. `lines` is as for CsvReader. The
// results are those of CsvSplitter::open().
Result<std::optional<CsvLayout>> find_csv_layout(const CsvOptions& options, const LineSplitter& lines,
                                                 std::string_view text, bool ended,
                                                 std::optional<Error>* missing_header);

}  // namespace holdfast
