// Decodes the lines of a CSV file and splits them into trimmed cells, with the quoting of RFC 4180. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/intake/rows/line_splitter.h"

namespace holdfast {

using CsvCells = std::span<const std::string_view>;

struct CsvRecord {
  std::string_view raw;  // in the file's encoding, without its last line ending
  std::uint64_t line = 0;
  const char* problem = nullptr;  // if set, the record is one line and has no cells
  // UTF-8, without the empty cells at the end, and at most one more than kMaxCsvColumns. Valid until the next call.
  CsvCells cells{};
  std::size_t width = 0;      // with the empty cells at the end
  bool is_undecoded = false;  // it is not valid in the encoding, so the cells have the file's bytes
};

class CsvReader {
 public:
  // `lines` has begun the file, so it knows the encoding.
  CsvReader(LineSplitter lines, char delimiter) : lines_(std::move(lines)), delimiter_(delimiter) {}

  // Removes the next record that is not empty from `rest`. The arguments are those of CsvSplitter::next().
  std::optional<CsvRecord> next(std::string_view& rest, std::uint64_t& line, bool ended);
  const LineSplitter& lines() const { return lines_; }
  // As LineSplitter::identity(), but long runs of filler are shortened.
  Bytes text_of_bad_row(std::string_view raw) const;
  // The latest record as UTF-8, or as much of it as fits into `most` bytes.
  std::string decoded_start(std::size_t most) const;

 private:
  enum class Quoting : std::uint8_t { closed, open, malformed };

  std::optional<CsvRecord> take_record(std::string_view& rest, std::uint64_t& line, bool ended);
  bool append_decoded(std::string_view line);
  Quoting split_text();
  std::optional<std::string_view> take_quoted(std::string_view& text);

  LineSplitter lines_;
  char delimiter_;
  std::string text_, unquoted_;  // the cells point into these
  std::vector<std::string_view> cells_;
  bool is_undecoded_ = false;
};

}  // namespace holdfast
