// The messages of one claimed file: the whole file, or each of its non-empty lines or CSV rows. Pure.
//
// A message's id and origin follow from the claim, the path, the line number and the payload. So reading a claim again
// after a restart gives the same keys, and a file or line that has changed gets a new one.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_splitter.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/files/row_reader.h"
#include "spool/record/envelope.h"

namespace holdfast {

// Of a record's key and headers, with a path of PATH_MAX that is encoded twice.
inline constexpr std::uint64_t kMostFileOverhead = std::uint64_t{64} << 10;

// Whether a file of this size is within max_record_bytes, together with its key and headers unless it is split.
// A CSV file is read in parts, and can have any size.
bool fits_in_record(const DirectoryOptions& options, const std::string& path, std::uint64_t size);
// With `pieces_above`: whether it exceeds that or a record, and has at most kMaxPieces.
bool travels_in_pieces(const DirectoryOptions& options, const std::string& path, std::uint64_t size);
inline bool can_be_sent(const DirectoryOptions& options, const std::string& path, std::uint64_t size) {
  return fits_in_record(options, path, size) || travels_in_pieces(options, path, size);
}

// The number of a file's messages. It may stop counting at `enough`. An error says why the text cannot be split, and
// what to do.
Result<std::size_t> count_messages(const DirectoryOptions& options, ByteView content, std::size_t enough = SIZE_MAX);

// Adds the line's number, and the id of the file's message with that `count`. The payload must be set.
void add_line_headers(Envelope& message, const std::string& file_id, std::uint64_t line, std::uint64_t count);

class FileMessages {
 public:
  // Fails as count_messages() does.
  static Result<FileMessages> of(const DirectoryOptions& options, const std::string& claim_id, const std::string& path,
                                 std::int64_t modified_ns, Bytes content);

  // The next part of a file whose `content` was left empty. Requires left() == 0.
  void add_rows(std::vector<FileRow> rows);

  std::size_t left() const { return left_; }
  // Requires left() > 0.
  Incoming next();
  // Why the latest message is a bad row, or null.
  const char* problem() const { return problem_; }
  // Empty unless the file has CSV rows.
  const std::optional<CsvSplitter>& csv() const { return csv_; }
  bool saw_carriage_return() const { return splitter_.saw_carriage_return(); }

 private:
  FileMessages() = default;
  Bytes next_line();
  void next_row(CsvSplitter& csv, Envelope& message);

  Envelope common_;  // without an id
  std::string id_;
  Bytes content_;
  std::vector<FileRow> rows_;
  bool split_ = false;
  LineSplitter splitter_;
  std::optional<CsvSplitter> csv_;
  const char* problem_ = nullptr;
  std::size_t left_ = 1, offset_ = 0;
  std::uint64_t line_ = 0, next_line_ = 1;
};

}  // namespace holdfast
