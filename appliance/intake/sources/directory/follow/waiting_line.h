// Remembers a followed file's last line while it has no ending, and reports its loss if no later content has it
// (POSITIONS.md, "A line that waits"). It never decides whether a row is sent. Errors are those of File.
//
// Threads: one.
#pragma once

#include <optional>
#include <string>

#include "appliance/intake/sources/directory/files/row_reader.h"
#include "appliance/intake/sources/directory/follow/position_saver.h"

namespace holdfast {

class WaitingLine {
 public:
  // All three outlive it.
  WaitingLine(FollowContext& context, FilePosition& position, PositionSaver& saver)
      : context_(context), position_(position), saver_(saver) {}

  bool is_unreported() const { return position_.waiting.size > 0 && !position_.is_waiting_reported; }
  // As of the latest chunk: whether the line would be a row, and in a CSV file one with a value in its last column.
  bool is_full_row() const { return is_full_row_; }
  // Its loss is reported otherwise, or is none.
  void forget() { remember({}); }

  // For each chunk that `reader` has read at `from`. It changes nothing in the position, so the chunk may be dropped.
  Result<void> examine(File& file, const RowReader& reader, const RowCursor& from, const RowChunk& chunk);
  // The rows of that chunk are skipped or handed out. `repeats_beginning`: so far, the file is a part of its former
  // content.
  void note_taken(const RowChunk& chunk, bool has_new_rows, bool repeats_beginning);
  // Another position reads the rest of `file`, which was replaced before it had been read to its end.
  void note_unread_end(File& file, std::uint64_t size);
  // If that file, which another position reads, has the line.
  void forget_if_in(FileSystem& fs, const std::string& path);
  // Reports the loss, unless a new file at the path has the line.
  void judge_removal(FileSystem& fs);

 private:
  bool is_stored(const FileRow& row) const;
  bool has_rows_above(const FileAnchor& line) const;
  void remember(const FileAnchor& line);
  void report();

  FollowContext& context_;
  FilePosition& position_;
  PositionSaver& saver_;
  bool has_new_rows_ = false;     // since the line was last seen
  bool was_pushed_down_ = false;  // those took its place, below all the rows that were above it

  // Of the latest chunk.
  bool was_found_ = false, is_full_row_ = false;
  FileAnchor last_line_;
  std::optional<FileRow> last_row_;  // what that line would be with an ending
};

}  // namespace holdfast
