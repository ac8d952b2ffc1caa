// Reads the lines or CSV rows of a growing file from any row boundary. Its memory does not depend on the file's size.
//
// Threads: one.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_splitter.h"
#include "appliance/intake/rows/date_text.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/files/position.h"
#include "spool/fs/file_system.h"

namespace holdfast {

struct FileRow {
  Bytes payload;
  Bytes text;  // what the file has, if the payload is something else
  std::uint64_t line = 0;
  RowCursor end;
  bool is_bad = false;
  RowTime time{};
  std::uint32_t columns = 0;  // a checksum of the CSV file's header and titles
  std::string titles{};       // of a CSV file, in its first row
  std::string remarks{};      // as in CsvRow; the last row of a file that has ended also has those below it
  std::string logger{};       // logger_name()

  ByteView content() const { return text.empty() ? payload : text; }
};

std::uint32_t columns_checksum(const CsvLayout& layout);
// For the position's history. Equal rows of two loggers differ in it.
std::uint64_t row_digest(const FilePosition& position, const FileRow& row);

struct RowDate {
  enum class Type : std::uint8_t {
    none,
    day,        // without a time of day
    recurring,  // a date and a time, but without a year, or from a clock that is not set
    instant,
  };
  Type type = Type::none;
  std::uint64_t value = 0;  // equal for rows with the same date and time
};

RowDate date_of(const FileRow& row, const DirectoryOptions& options);
// Whether it has a date and a time. Only then is an equal row in other content the same reading.
inline bool is_dated(const FileRow& row, const DirectoryOptions& options) {
  return date_of(row, options).type >= RowDate::Type::recurring;
}
// Within one file, the source's `rows_are_unique` says the same of every row.
inline bool is_known_by_text(const FileRow& row, const DirectoryOptions& options) {
  return options.has_unique_rows() || is_dated(row, options);
}
// Each n for which the rows n - 2 to n + 1 have only their own date, and row n begins another day.
std::vector<std::size_t> day_changes(std::span<const FileRow> rows, const DirectoryOptions& options);

struct RowChunk {
  std::vector<FileRow> rows;
  Bytes head, tail;  // the first and the last kAnchorBytes up to the end of the last row
  std::uint64_t file_size = 0;
  std::uint64_t skipped = 0;  // as in CsvState, with the lines after the last row if it `is_last`
  bool is_last = false;       // no complete row follows
  bool has_fragment = false;  // but an unfinished one does
  bool awaits_row = false;    // that fragment is whole lines, which the next row may show to be a header
  bool is_cut = false;        // the file ends before its size
  bool saw_carriage_return = false;
  bool has_title = false;  // if it has the first CSV row: more than a header and units precede it
  // Why there are no rows.
  std::optional<Error> not_text;
  std::optional<Error> missing_header;  // of CSV lines; without `not_text`, they may be titles that it will follow
  bool is_too_large = false;
};

// Fewer bytes if the file ends.
Result<Bytes> read_bytes_at(File& file, std::uint64_t offset, std::uint64_t size);
Result<bool> anchor_holds(File& file, const FilePosition& position, const FileAnchor& anchor);
// Whether the file has both anchors of the position.
Result<bool> anchors_hold(File& file, const FilePosition& position);

// For one content of one file: after a rewrite, use a new reader. Errors are those of File.
class RowReader {
 public:
  // `options` outlives it.
  explicit RowReader(const DirectoryOptions& options) : options_(&options) {}

  // At most `max` rows. If the file has `ended`, its last line is read even without a line ending.
  Result<RowChunk> read(File& file, RowCursor from, std::size_t max, bool ended);
  // For a file that has grown to `size` since it was opened.
  Result<RowChunk> read(File& file, std::uint64_t size, RowCursor from, std::size_t max, bool ended);

 private:
  // Finds the encoding and the header. False if the file does not show them.
  Result<bool> inspect_start(File& file, std::uint64_t sent_bytes, bool ended, RowChunk& chunk);
  Result<void> resume_csv(File& file, const RowCursor& from);
  Result<void> add_last_remarks(File& file, std::uint64_t size, FileRow& row) const;
  // `rest` ends at the offset `end`. Advances `at`.
  Result<std::optional<FileRow>> next_row(LineSplitter& lines, std::string_view& rest, std::uint64_t end, RowCursor& at,
                                          bool ended);

  const DirectoryOptions* options_;
  bool knows_start_ = false;
  RowCursor start_;
  LineSplitter lines_;
  std::uint32_t columns_ = 0;
  std::string logger_;
  std::optional<CsvSplitter> csv_;
};

}  // namespace holdfast
