// One followed file: notices its changes, reads its new rows, and saves its position. FollowedFiles decides what a
// change other than an append means. Rules F1 to F7 are in POSITIONS.md.
//
// It has at most one unacknowledged batch, and keeps no descriptor. Threads: one.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/state/loss_notice.h"
#include "appliance/sources/directory/files/blocked_files.h"
#include "appliance/sources/directory/files/marked_files.h"
#include "appliance/sources/directory/files/row_reader.h"
#include "appliance/sources/directory/follow/position_store.h"
#include "spool/fs/file_times.h"

namespace holdfast {

inline constexpr Nanoseconds kCoarsestFileTime = std::chrono::seconds(2);  // of FAT

// What the files of one source share. It outlives them.
struct FollowContext {
  const DirectoryOptions& options;
  const Clock& clock;
  PositionStore store;
  LossNotice& replaced;
  BlockedFiles blocked{};
  std::optional<Nanoseconds> damage_at{}, carriage_return_at{};
  bool wants_scan = false;
};

class FollowedFile {
 public:
  FollowedFile(FollowContext& context, FilePosition position);

  const FilePosition& position() const { return position_; }
  const std::string& path() const { return position_.path; }
  PathStamp stamp() const { return stamp_.value_or(PathStamp()); }
  // No row of its current content has been read.
  bool is_unread() const { return position_.leading.empty(); }
  // Nor of an earlier one, so nothing depends on the position.
  bool is_blank() const { return is_unread() && position_.count == 0 && !batch_; }
  // Whether rows that were seen exist only in the file.
  bool has_unstored() const;
  // Whether it and `rows` begin alike, as far as both are known.
  bool begins_like(std::span<const FileRow> rows) const;

  // --- Changes. A file is displaced from when its path may have other content, until it continues, restarts or is
  // missing.
  void observe(FileSystem& fs);
  void displace();
  bool is_displaced() const { return displaced_at_.has_value(); }
  // Whether it was empty when holdfast stopped, and has been written since.
  bool was_written_unseen() const { return was_written_unseen_; }
  // Whether a shorter file at its path may be an upload that will bring back the unstored rows.
  bool awaits_upload(const PathStamp& stamp);
  // That file has the anchors.
  void continue_at(const std::string& path, const PathStamp& stamp);
  // That file is read from its start, and known rows are skipped.
  void restart_at(const std::string& path, const PathStamp& stamp);
  // Other content took its path during a stop. That raises a loss alert, which is withdrawn if the content turns out to
  // continue from the last known row.
  void note_replaced();
  void note_missing();
  // Whether it has been missing for the ledger's window.
  bool check_expiry();

  // --- Reading
  bool is_readable() const;
  bool has_more() const { return wants_read_; }
  // It is tried again later.
  void block(const Error& error);
  // Nothing if the file has changed or is blocked. Changes no position, so the chunk may be dropped.
  std::optional<RowChunk> read(FileSystem& fs, std::size_t max);
  // Skips the chunk's known rows, and appends the others to `messages`. If that is null, they are read again later.
  void take(RowChunk chunk, std::vector<Incoming>* messages);
  void acknowledge(const Incoming& message);
  // It is not read for `quiet`, once for each content. False if that has passed.
  bool wait_as_copy();
  // A scan that began at `scanned_at` has found no file that it replaces.
  void end_wait(Nanoseconds scanned_at);

  // --- Saving. A failure is kept in state_error(), and tried again.
  // Returns whether it was saved now.
  bool save_if_due(bool at_once);
  const std::string& state_error() const { return state_error_; }

  // --- Status
  bool is_pending() const { return batch_.has_value() || (!position_.is_missing && (wants_read_ || is_blocked_)); }
  bool is_waiting() const { return copy_wait_ == CopyWait::waiting; }
  // How long its last line has lacked an ending without a change, also before this run. Otherwise 0.
  Nanoseconds fragment_age(Nanoseconds monotonic, Nanoseconds wall) const;
  // A catch-up waits for the rows that it has now. What has failed is tried again at once.
  void mark();
  void add_to(MarkedFiles& marked) const;

 private:
  enum class CopyWait : std::uint8_t { none, waiting, over };
  struct Batch {
    std::vector<std::uint64_t> digests;
    std::size_t unacknowledged = 0;
    RowCursor end;
    std::uint64_t examined = 0;
    bool is_of_former_content = false;
  };

  Nanoseconds now() const { return context_.clock.monotonic(); }
  bool has_ended() const { return position_.is_rotated && now() >= changed_at_ + context_.options.quiet; }
  bool keeps_former_subject() const { return may_repeat_ && position_.subject != context_.options.subject; }
  Result<bool> is_in_place(FileSystem& fs);
  void note_stamp(const PathStamp& stamp);
  void move_to(const std::string& path, const PathStamp& stamp);
  void rewind();
  void unblock();
  Result<std::optional<RowChunk>> read_unless_changed(FileSystem& fs, std::size_t max);
  void remember_content(const RowChunk& chunk);
  Result<std::size_t> skip_known(const RowChunk& chunk);
  void withdraw_replacement();
  void start_anew();
  Incoming message_of(FileRow row, std::uint64_t digest, std::uint64_t count, const Incoming& common) const;
  void set_examined(std::uint64_t examined);
  void save_within(Nanoseconds time);
  bool save();

  FollowContext& context_;
  FilePosition position_;
  RowReader reader_{context_.options};
  std::optional<Batch> batch_;

  std::optional<PathStamp> stamp_;  // as last seen in this run
  Nanoseconds changed_at_{0}, recheck_at_ = Nanoseconds::max();
  std::optional<Nanoseconds> displaced_at_;
  std::uint64_t upload_size_ = 0;
  bool was_written_unseen_ = false;
  bool has_changed_ = false;  // in this run

  bool wants_read_ = true, has_fragment_ = false, is_blocked_ = false;
  Nanoseconds retry_at_ = Nanoseconds::min();
  CopyWait copy_wait_ = CopyWait::none;
  Nanoseconds copy_wait_until_{0};
  std::optional<std::uint64_t> marked_size_;

  bool must_save_first_ = true;  // F1
  bool has_saved_ = false;
  bool may_repeat_ = !position_.subject.empty();  // a run that crashed may have stored the next row
  bool has_accepted_row_ = false;                 // in this run
  std::uint64_t new_from_count_ = 0;              // no earlier run has stored a row after so many
  bool is_saved_as_unstored_ = position_.size > position_.examined;
  std::size_t unsaved_rows_ = 0;
  Nanoseconds save_at_ = Nanoseconds::max(), retry_save_at_ = Nanoseconds::min();
  std::string state_error_;
};

}  // namespace holdfast
