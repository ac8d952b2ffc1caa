// The messages of one claimed file: the whole file, or each of its non-empty lines or CSV rows. Pure.
//
// Reading a file again gives the same ids and origins, and a file or line that has changed gets a new id.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_splitter.h"
#include "appliance/intake/rows/line_splitter.h"
#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/files/row_ids.h"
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

void add_line_headers(Envelope& message, const FileRow& row, std::string id);

struct FileOrigin {
  std::string path;
  std::int64_t modified_ns = 0;
  std::string id{};                    // differs for different files of that path
  bool is_of_earlier_release = false;  // claimed by it, so it keeps the ids of that release
  std::uint64_t sent_bytes = 0;        // the rows that end within them are left out
};

class FileMessages {
 public:
  // Fails as count_messages() does. `options` and `days` outlive it.
  static Result<FileMessages> of(const DirectoryOptions& options, FileOrigin origin, Bytes content,
                                 DaySeries* days = nullptr);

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
  FileMessages(const DirectoryOptions& options, FileOrigin origin, DaySeries* days)
      : options_(&options), origin_(std::move(origin)), days_(days), ids_(options, origin_.path) {}
  void find_series(std::span<const FileRow> first_rows);
  FileRow next_line();
  FileRow next_row(CsvSplitter& csv);
  // Call it once for each row, in their order.
  std::string id_of(const FileRow& row);

  const DirectoryOptions* options_;
  FileOrigin origin_;
  DaySeries* days_;  // null once the first rows were seen
  ReadingIds ids_;
  EqualRows equal_rows_;
  Envelope common_;  // without an id
  std::string id_;
  Bytes content_;
  std::vector<FileRow> rows_;
  LineSplitter splitter_;
  std::optional<CsvSplitter> csv_;
  const char* problem_ = nullptr;
  std::size_t left_ = 1, offset_ = 0;
  std::uint64_t next_line_ = 1;
  std::uint32_t columns_ = 0;  // as in FileRow
  std::string logger_;         // likewise
};

}  // namespace holdfast
