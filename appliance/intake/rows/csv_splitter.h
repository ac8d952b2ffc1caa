// The one rule by which a CSV file becomes a JSON object per row (docs/reference/sources/csv.md). Pure.
//
// Reading has two steps: open() finds the header in the start of the file, and next() takes rows from there. To
// continue at a later row boundary, a caller keeps the offset, the line number and the state. The splitter can be
// copied. Use it from one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/intake/rows/csv_decimal.h"
#include "appliance/intake/rows/csv_header.h"
#include "appliance/intake/rows/csv_line_type.h"
#include "appliance/intake/rows/csv_options.h"
#include "appliance/intake/rows/csv_reader.h"
#include "appliance/intake/rows/csv_value.h"
#include "spool/base/result.h"

namespace holdfast {

// The header and the first row must lie within this many bytes.
inline constexpr std::size_t kCsvStartBytes = std::size_t{1} << 20;

struct CsvRow {
  std::string_view raw;           // points into the input: the row in the file's encoding, without its last line ending
  std::uint64_t line = 0;         // where the row begins, from 1
  const char* problem = nullptr;  // if set, why the row is quarantined as `bad_row`; static text
  Bytes payload;                  // the JSON object, or the text of a bad row
  RowTime time{};
  const char* blocks_file = nullptr;  // if set, the rest of a sentence on why reading must stop at this line
  bool is_undecoded = false;          // the payload is as in undecoded_row.h
  std::string remarks{};              // those that were skipped since the previous row, as add_csv_remark() joins them
};

// Keeps the first KiB, because remarks travel in a header.
void add_csv_remark(std::string& remarks, std::string_view more);

// What the lines so far mean for the next row.
struct CsvState {
  std::uint64_t header_offset = 0;  // in the file; 0 for its first header
  std::uint64_t skipped = 0;        // lines of units, remarks and repeated titles
  bool has_decimal_comma = false, is_below_header = false;
  RowTimeOrder order{};
  bool has_decimal_point = false;  // both marks mean the same as none
};

// A line below the first header that is not a row.
struct CsvOtherLine {
  std::uint64_t line = 0;
  CsvLineType type = CsvLineType::remark;
  std::string text;  // its start
};

class CsvSplitter {
 public:
  // `start` is the first kCsvStartBytes of the file, or all that exists so far. `ended` says that nothing follows it,
  // now or later. Returns nothing if there is no row to decide by: a growing file waits, and an ended one is empty.
  // An error blocks the file, and its text has the remedy. A growing file may pass later, so try again when it changes.
  // If all lines so far may be titles, `missing_header` gets the error to report in case no header follows.
  // The rows within `sent_bytes` are no reason to block the file.
  static Result<std::optional<CsvSplitter>> open(const CsvOptions& options, std::string_view start, bool ended,
                                                 std::optional<Error>* missing_header = nullptr,
                                                 std::size_t sent_bytes = 0);

  const CsvLayout& layout() const { return layout_; }
  // The start of the lines above the header, in UTF-8 if they can be decoded.
  const std::string& titles() const { return titles_; }
  const CsvState& state() const { return state_; }
  // Nothing if neither the settings nor the rows so far have a mark.
  std::optional<char> decimal() const;
  // `header` begins at the state's `header_offset`. It is ignored if that is 0 or the one of state().
  void resume(const CsvState& state, std::string_view header);

  // Removes the next row from `rest`, with its line ending and whatever is skipped before it. `line` is the number of
  // the line that `rest` begins with, and advances with it. `end_offset` is where `rest` ends in the file, and is only
  // needed for state(). Returns nothing if `rest` has no whole row: unless the input has `ended`, call again with more
  // appended. A row has at most 20 lines; the caller limits its bytes. Malformed UTF-16 is a bad row.
  std::optional<CsvRow> next(std::string_view& rest, std::uint64_t& line, bool ended, std::uint64_t end_offset = 0);
  // After next() has returned nothing: how many bytes at the start of `rest` are whole lines, of which the first may be
  // a header. They wait for the next row, or for the end of the input. Less than 64 KiB.
  std::size_t waiting_bytes() const { return waiting_bytes_; }
  // For `rest`, which follows a row and ends the input: its remarks if it has no further row to take them along.
  std::string last_remarks(std::string_view rest) const;
  // The first 100 that next() has passed.
  const std::vector<CsvOtherLine>& other_lines() const { return other_lines_; }

 private:
  CsvSplitter(CsvOptions options, const LineSplitter& lines, CsvLayout layout);
  void use_names(std::vector<std::string> header, const std::vector<std::string>& names);
  void use_first_header();
  void use_later_header(CsvCells cells);
  CsvLineType type_of(const CsvRecord& record) const;
  CsvHeaders headers() const;
  bool is_row_by_settings(CsvCells cells, CsvLineType guess) const;
  bool overrides_names(CsvCells cells) const;
  // `rest` follows the record. Still `possible_header` if more input is needed.
  CsvLineType type_by_next_row(const CsvRecord& record, std::string_view rest, bool ended);
  CsvRow row_of(const CsvRecord& record, CsvLineType type);
  CsvRow cut_row_of(const CsvRecord& record);
  const char* problem_of(const CsvRecord& record, CsvLineType type) const;
  bool lacks_date(const CsvRecord& record) const;
  // False if the row leaves the mark unclear.
  bool note_decimal_mark(CsvCells cells);
  RowTime time_of(CsvCells cells, RowTimeOrder& order) const;
  // Finds how the first rows write numbers, and whether they have a date.
  Result<void> survey(std::string_view rest, bool ended);
  // Fails if a row ends in the last `unsent_bytes`, but no row at all can be decoded and has a valid time.
  Result<void> check_rows(std::string_view rest, bool ended, std::size_t unsent_bytes) const;

  CsvOptions options_;
  CsvLayout layout_;
  CsvReader reader_;
  CsvState state_;
  std::vector<std::string> header_;        // the cells of the header that applies
  std::vector<std::size_t> time_columns_;  // one that the header lacks is beyond the last
  std::optional<std::string> date_name_;   // of the column in which all rows have their date or time
  std::size_t date_column_ = SIZE_MAX;
  CsvObjects objects_;
  DecimalMarkSearch marks_;
  bool pads_numbers_ = false;
  std::vector<CsvOtherLine> other_lines_;
  std::size_t waiting_bytes_ = 0;
  std::string titles_, remarks_;
};

}  // namespace holdfast
