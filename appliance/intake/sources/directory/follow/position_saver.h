// Decides when one file's position is saved, and knows which rows a crashed run may have stored (POSITIONS.md, F1, F6
// and F8). A failed save is kept in error(), and tried again. Threads: one.
#pragma once

#include <span>
#include <string>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/files/row_reader.h"
#include "appliance/intake/sources/directory/follow/follow_context.h"

namespace holdfast {

inline constexpr Nanoseconds kRetryPosition = std::chrono::seconds(5);

class PositionSaver {
 public:
  // Both outlive it.
  PositionSaver(FollowContext& context, FilePosition& position);

  // --- After a change of the position. None of these writes.
  void save_within_a_minute();
  void save_next();
  // Within a minute, or before a row is handed out.
  void save_before_rows();
  // As save_next(), if it has changed and was not yet saved in this run.
  void hasten_first_save();
  void cancel() { due_at_ = Nanoseconds::max(); }
  void note_examined();
  void note_committed(std::size_t rows);
  void note_verdict(const Incoming& message);
  void note_overwritten() { position_.may_reuse_keys = position_.may_reuse_keys || may_repeat_; }
  void note_new_id() { may_repeat_ = false; }
  // No row is unacknowledged, so the next run need not expect stored rows after the cursor.
  void note_idle();

  // Saves what must be durable before rows are handed out. If that fails, they must wait until retry_at().
  bool prepare_for(std::span<const FileRow> rows);
  // Returns whether it was saved now.
  bool save_if_due(bool at_once);

  // Whether the next row may be stored already, under a subject that the source no longer has.
  bool keeps_former_subject() const { return may_repeat_ && position_.subject != context_.options.subject; }
  // Whether no run can have stored the next row.
  bool is_next_row_new() const;

  const std::string& error() const { return error_; }
  void note_error(const Error& error) { error_ = error.text; }
  Nanoseconds retry_at() const { return retry_at_; }
  void retry_now() { retry_at_ = Nanoseconds::min(); }

 private:
  bool save();

  FollowContext& context_;
  FilePosition& position_;
  bool must_save_first_ = true;  // F1
  bool has_saved_ = false;
  bool may_repeat_ = !position_.subject.empty();  // a run that crashed may have stored the next row
  bool has_accepted_row_ = false;                 // in this run
  bool is_saved_as_unstored_ = position_.size > position_.examined;
  std::uint64_t new_from_count_ = 0;  // no earlier run has stored a row after so many
  std::size_t unsaved_rows_ = 0;
  Nanoseconds due_at_ = Nanoseconds::max(), retry_at_ = Nanoseconds::min();
  std::string error_;
};

}  // namespace holdfast
