// How far a followed file has been read, and how it is recognised. POSITIONS.md has the format and the rules. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "appliance/intake/rows/csv_splitter.h"
#include "crypto/digest.h"
#include "spool/base/result.h"
#include "spool/fs/file_times.h"

namespace holdfast {

inline constexpr std::size_t kAnchorBytes = 4096;
inline constexpr std::size_t kLeadingRows = 16;
inline constexpr std::size_t kDigestsInBlock = 511;  // with the checksum, one page

struct RowCursor {
  std::uint64_t offset = 0, line = 1;
  CsvState csv{};
};

// Bytes that a file must still have, if it was only appended to.
struct FileAnchor {
  std::uint64_t offset = 0, size = 0, digest = 0;
};

struct FilePosition {
  std::array<std::uint8_t, 12> id{};
  ShortDigestKey key{};
  std::string first_path, path;
  std::string subject;  // of rows after the cursor that may be stored; empty if there are none
  bool is_rotated = false, is_matching = false, is_missing = false;
  bool was_replaced = false;         // during a stop, and nothing has yet shown that no row is missing
  bool has_moved_away = false;       // so the next file at its path is another one
  bool may_reuse_keys = false;       // it was overwritten while rows of a crashed run were unsaved
  bool was_edited = false;           // in place, so it is read again from its start
  bool lacks_csv_state = false;      // the cursor is from an earlier version of the format
  bool was_reported = false;         // as replaced, by version 1, which withdrew that later; never written
  bool is_waiting_reported = false;  // `waiting` is in the loss notice
  bool has_file_ids = false;         // it was created by release 0.8.0 or later
  bool lacks_first_rows = false;     // it began in the middle of its file, so it cannot count equal rows
  std::int64_t created_ns = 0, missing_since_ns = 0, modified_ns = 0;
  std::int64_t copies_from_ns = 0;  // an older rotated copy of `first_path` is not read
  std::int64_t born_ns = 0;         // of the inode, whose number is used again after a removal; 0 if it is unknown
  std::uint64_t inode = 0, size = 0, examined = 0;
  std::uint64_t archive_size = 0;  // 0 unless it is compressed. All other sizes and offsets are of its content
  RowCursor cursor;
  std::uint64_t count = 0;
  FileAnchor head, tail;
  FileAnchor waiting;         // the last line while it has no ending, until some content has it whole or it is reported
  std::uint64_t heading = 0;  // digest of a CSV file up to the end of its first row, or 0 if it is unknown
  std::uint64_t first = 0, blocks = 0, run_start = 0, run_length = 0, former_start = 0, former_end = 0;
  std::uint64_t series = 0;  // as DaySeries gives it
  // As ReadingIds gives them: the time of its latest reading, and that of the file which had its path before.
  std::uint64_t last_time = 0, continued_time = 0;
  std::vector<std::uint64_t> leading, recent;

  std::uint64_t history_end() const { return blocks * kDigestsInBlock + recent.size(); }
  bool has_inode_of(const PathStamp& stamp) const {
    return stamp.inode == inode && (stamp.born_ns == born_ns || stamp.born_ns == 0 || born_ns == 0);
  }
  std::uint64_t digest(ByteView bytes) const { return short_digest(key, bytes); }
};

// With a random id and key.
FilePosition new_file_position(const std::string& path, std::int64_t now_ns);

// `recent` must be shorter than a block.
Bytes encode_file_position(const FilePosition& position);
// The only error is `corrupt`.
Result<FilePosition> decode_file_position(ByteView bytes);

}  // namespace holdfast
