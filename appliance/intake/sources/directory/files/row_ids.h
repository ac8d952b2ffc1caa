// The ids of a directory source's records (spool/IDENTITY.md, "Files and rows"). They depend on a row's text and never
// on its JSON, so settings do not change them. Threads: one.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/sources/directory/files/row_reader.h"
#include "appliance/intake/state/source_state.h"

namespace holdfast {

// The id of a whole file or row that is known only by its place. `file_id` must differ for different files.
std::string id_in_file(const std::string& file_id, ByteView text);
// The same for a claim or position from before release 0.8.0.
std::string former_id_in_file(const std::string& file_id, ByteView payload);

// Counts the equal rows of one file by their digests, in at most 32 bytes for each row.
class EqualRows {
 public:
  static constexpr std::uint64_t kMostRows = (std::uint64_t{1} << 20U) - 1;

  // Returns the row's count among the equal ones, from 1. Requires size() < kMostRows.
  std::uint64_t add(std::uint64_t digest);
  std::uint64_t size() const { return size_; }

 private:
  std::uint64_t& slot_of(std::uint64_t digest);

  std::vector<std::uint64_t> slots_;  // an open hash table: a digest's upper bits, and its count
  std::uint64_t size_ = 0;
};

// Identifies the *readings* of one file: the rows that are known by their logger and their text.
class ReadingIds {
 public:
  // `options` outlives it. `series` is the result of DaySeries::of().
  ReadingIds(const DirectoryOptions& options, const std::string& path, std::uint64_t series = 0);

  // Nothing unless the row is a reading. Otherwise a number that is equal for rows of one time.
  std::optional<std::uint64_t> time_of(const FileRow& row) const;
  std::uint64_t digest(const FileRow& row) const;
  // `count` is among the equal rows of the file. If it is 0 for unknown, the line's number stands in.
  std::string id(const FileRow& row, std::uint64_t count) const;

 private:
  const DirectoryOptions* options_;
  ShortDigestKey logger_{};
  std::uint64_t series_;
  std::string prefix_;
};

// Tells which files with dates but no times of day repeat each other's rows: those that share the four rows around
// a change of day. Files that divide a day's sales between them never do. If its state is lost, such rows can repeat.
class DaySeries {
 public:
  // Remembers nothing across a restart.
  DaySeries() = default;
  // `file` is the source's own. The state is kept beside it.
  explicit DaySeries(const SourceStateFile& file) : file_(file.with_suffix("+days", "day series")) {}

  // For the first rows of a file. Files that repeat each other get the same number, and one without such rows gets 0.
  std::uint64_t of(const DirectoryOptions& options, const std::string& path, std::span<const FileRow> rows);

 private:
  std::optional<SourceStateFile> file_;
  std::optional<std::vector<std::string>> entries_;  // a pair's digest and its series, the oldest first
};

}  // namespace holdfast
