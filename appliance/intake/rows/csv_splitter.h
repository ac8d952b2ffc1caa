// The one rule by which a CSV file becomes a JSON object per row (docs/reference/sources/csv.md). Pure.
//
// Reading has two steps: open() finds the header in the start of the file, and next() takes rows from any row boundary
// at or after `layout().data_offset`. The splitter keeps no position, so a caller resumes with an offset and a line
// number. It can be copied. Use it from one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/rows/csv_header.h"
#include "appliance/intake/rows/csv_options.h"
#include "appliance/intake/rows/csv_reader.h"
#include "crypto/bytes.h"
#include "spool/base/result.h"

namespace holdfast {

// The header and the first row must lie within this many bytes.
inline constexpr std::size_t kCsvStartBytes = std::size_t{1} << 20;

struct CsvRow {
  std::string_view raw;           // points into the input: the row in the file's encoding, without its last line ending
  std::uint64_t line = 0;         // where the row begins, from 1
  const char* problem = nullptr;  // if set, why the row is quarantined as `bad_row`; static text
  Bytes payload;                  // the JSON object, or the unchanged text of a bad row
};

class CsvSplitter {
 public:
  // `start` is the first kCsvStartBytes of the file, or all that exists so far. `ended` says that nothing follows it,
  // now or later. Returns nothing if there is no row to decide by: a growing file waits, and an ended one is empty.
  // An error blocks the file, and its text has the remedy. A growing file may pass later, so try again when it changes.
  static Result<std::optional<CsvSplitter>> open(const CsvOptions& options, std::string_view start, bool ended);

  const CsvLayout& layout() const { return layout_; }
  // Whether a row so far was read with a decimal comma.
  bool saw_decimal_comma() const { return saw_decimal_comma_; }

  // Removes the next row from `rest`, with its line ending and whatever is skipped before it: NUL bytes, empty rows and
  // repeated header lines. `line` is the number of the line that `rest` begins with, and advances with it.
  // Returns nothing if `rest` has no whole row: unless the input has `ended`, call again with more appended. A row has
  // at most 20 lines; the caller limits its bytes. Malformed UTF-16 is a bad row.
  std::optional<CsvRow> next(std::string_view& rest, std::uint64_t& line, bool ended);

 private:
  CsvSplitter(const CsvOptions& options, const LineSplitter& lines, CsvLayout layout);
  Bytes json_of(CsvCells cells);

  CsvLayout layout_;
  CsvReader reader_;
  std::optional<char> decimal_;  // nothing: each row decides
  std::vector<std::string> missing_;
  std::vector<std::string> members_;  // the JSON text before each column's value
  std::string json_;
  bool saw_decimal_comma_ = false;
};

}  // namespace holdfast
