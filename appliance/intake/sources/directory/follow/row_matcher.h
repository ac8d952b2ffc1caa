// Decides which rows of a rewritten file are already stored (POSITIONS.md, "Which rows are new"), and whether they show
// that a replacement left no gap. It records both in the position. `corrupt` means that the history is damaged.
//
// Threads: one.
#pragma once

#include "appliance/intake/sources/directory/files/row_reader.h"
#include "appliance/intake/sources/directory/follow/known_rows.h"
#include "appliance/intake/sources/directory/follow/position_saver.h"

namespace holdfast {

// For FilePosition::heading. The chunk begins with the file's first row.
std::uint64_t heading_digest(const FilePosition& position, const RowChunk& chunk);

class RowMatcher {
 public:
  // All three outlive it.
  RowMatcher(FollowContext& context, FilePosition& position, PositionSaver& saver)
      : context_(context), position_(position), saver_(saver) {}

  // The file is read from its start again, and its rows so far become the former content.
  void begin();
  // After begin(): the file has no unchanged beginning, so only dated rows can be known. With unique rows, none can.
  void forget_beginning();
  // After begin(): the former content was seen to be another file's, so an equal row is no sign of a repeat.
  void note_other_file() { is_other_file_ = true; }
  // For a position without a history that reads the rest of the original's file. After an error, known rows repeat.
  void take_over(RowMatcher& original);
  // The file has grown after it had been quiet.
  void note_late_growth();

  // For each chunk, before the position gets its anchors. A change above the first row changes the beginning.
  void compare_heading(const RowChunk& chunk);
  // Moves the cursor over the known rows at the chunk's start, and returns their number.
  Result<std::size_t> skip_known(const RowChunk& chunk);
  // After skip_known(): the skipped beginning has turned out to be new readings, so it must be read again.
  bool has_skipped_new_rows() const { return growth_ == Growth::by_logger; }
  // Whether skip_known() may move the cursor before the next row is handed out.
  bool may_skip() const { return position_.is_matching && !is_before_new_row_; }
  // Whether the file's rows so far are the beginning of its former content, but not all of it.
  bool repeats_beginning() const {
    return position_.is_matching && position_.run_length > 0 && is_inside_former_content();
  }
  // Call it once for each row after the skipped ones. The first of them is new.
  bool is_new(const FileRow& row, std::uint64_t digest);

  // Both require that the file's rows are all committed.
  void note_committed_to_end();
  void finish_if_quiet(bool at_once);

 private:
  // Of a file that has only a part of its former content. An upload soon brings the rest, and a logger does not.
  enum class Growth : std::uint8_t { none, late, by_logger };

  bool is_inside_former_content() const { return position_.run_start + position_.run_length < position_.former_end; }
  bool is_known_row(const FileRow& row) const;
  bool repeats_days(const RowChunk& chunk) const;
  Result<bool> skip_if_known(const FileRow& row, const RowChunk& chunk);
  bool match(const FileRow& row, std::uint64_t digest);
  void finish();

  FollowContext& context_;
  FilePosition& position_;
  PositionSaver& saver_;
  KnownRows known_;
  Nanoseconds matched_at_{0};
  Growth growth_ = Growth::none;
  bool is_before_new_row_ = false, ends_with_new_row_ = false, has_saved_rewrite_ = false, is_other_file_ = false;
  bool repeats_days_ = false;  // the content has two adjacent stored rows of different days, without times
};

}  // namespace holdfast
