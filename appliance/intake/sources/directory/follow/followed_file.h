// One followed file: notices its changes and reads its rows. A RowMatcher skips the known ones, and a PositionSaver
// saves its position. FollowedFiles decides what a change other than an append means. Rules F1 to F9 are in
// POSITIONS.md.
//
// It has at most one unacknowledged batch. It may keep its file open. If that file then leaves the directory, or is
// compressed, it is *detached*: it is read through the descriptor until it has been quiet. Threads: one.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/files/marked_files.h"
#include "appliance/intake/sources/directory/files/row_reader.h"
#include "appliance/intake/sources/directory/follow/follow_context.h"
#include "appliance/intake/sources/directory/follow/position_saver.h"
#include "appliance/intake/sources/directory/follow/position_upgrade.h"
#include "appliance/intake/sources/directory/follow/row_matcher.h"
#include "appliance/intake/sources/directory/follow/row_message.h"
#include "appliance/intake/sources/directory/follow/waiting_line.h"
#include "spool/fs/file_times.h"

namespace holdfast {

class FollowedFile {
 public:
  FollowedFile(FollowContext& context, FilePosition position);
  FollowedFile(const FollowedFile&) = delete;
  FollowedFile& operator=(const FollowedFile&) = delete;

  const FilePosition& position() const { return position_; }
  const std::string& path() const { return position_.path; }
  PathStamp stamp() const { return stamp_.value_or(PathStamp()); }
  // No row of its current content has been read.
  bool is_unread() const { return position_.leading.empty(); }
  // Nor of an earlier one, so nothing depends on the position.
  bool is_blank() const { return is_unread() && position_.count == 0 && !batch_; }
  // Whether rows that were seen exist only in the file.
  bool has_unstored() const;
  // Whether it has lines that cannot be read without a CSV header.
  bool lacks_header() const { return header_due_at_ != Nanoseconds::max(); }
  // Whether it and `rows` begin alike, as far as both are known.
  bool begins_like(std::span<const FileRow> rows) const;

  // --- Changes. A file is displaced from when its path may have other content, until it continues, restarts or is
  // missing.
  void observe(FileSystem& fs);
  void displace();
  bool is_displaced() const { return state_ == State::displaced || state_ == State::compressed_and_displaced; }
  // Whether it was in place at some time in this run.
  bool was_seen() const { return stamp_.has_value() && !was_out_of_reach_; }
  // What happens to a closed file meanwhile is as unknown as during a stop.
  void note_out_of_reach() { was_out_of_reach_ = !is_open(); }
  // Whether a shorter file at its path may be an upload that will bring back the unstored rows.
  bool awaits_upload(const PathStamp& stamp);
  // That file has the anchors.
  void continue_at(const std::string& path, const Sighting& seen);
  // That file is read from its start, and known rows are skipped.
  void restart_at(const std::string& path, const Sighting& seen);
  // After restart_at(): the content is another file's, so at most dated rows can be known.
  void forget_former_content(bool is_certain);
  // After restart_at(): rows may have come and gone unseen. Unless its rows show that none is missing, that is a loss.
  void note_replaced() { position_.was_replaced = true; }
  // If its file is still open, it is detached. Otherwise the caller reports any loss.
  void note_missing();
  // Reports the unfinished last line of a missing file, once an upload has had time to bring it again.
  void judge_waiting_line(FileSystem& fs);
  // Its loss is reported otherwise, or is none.
  void forget_waiting_line() { waiting_line_.forget(); }
  // Whether its last line is a full row without an ending, and a successor may exist at that count of new files.
  bool awaits_successor(std::uint64_t new_files) const;
  // With a successor, the row is read once the file is quiet.
  void note_successor(bool exists, std::uint64_t new_files);
  void forget_waiting_line_in(FileSystem& fs, const std::string& copy) { waiting_line_.forget_if_in(fs, copy); }
  // Whether it has been missing for the ledger's window.
  bool check_expiry();
  void read_copies_from(std::int64_t modified_ns);
  // Before the first row: the times of the file that had its path before.
  void continue_times_of(const FollowedFile& earlier);

  // --- The open file
  bool is_open() const { return open_ != nullptr; }
  bool is_detached() const {
    return state_ == State::detached || state_ == State::compressed || state_ == State::compressed_and_displaced;
  }
  // Opens the file if it may grow and `may_open`. Notices the growth of a detached one, and closes one that has ended.
  void keep_open(FileSystem& fs, bool may_open);
  void close();
  // Requires is_open().
  File& open_file() const { return *open_; }
  // At its path, or as the open file.
  bool has_inode(std::uint64_t inode) const;
  // `file` has its inode, or is the original of its archive. It is kept if none is open.
  void offer(std::unique_ptr<File> file);
  // For a new object: `file` has left the directory, and is read from the position's cursor.
  void read_departed(std::unique_ptr<File> file);
  // Nothing unless the open file still has all that was seen, and has left its path.
  std::optional<PathStamp> departed_stamp(FileSystem& fs) const;
  // Whether the open file has no bytes that `other` lacks.
  bool is_contained_in(File& other) const;
  // Whether the open file has been removed, and begins with so many bytes of `other`.
  bool begins_with(File& other, std::uint64_t size) const;
  // The position of a new object, which then gets the open file by take_rest_of(), so that this one can restart.
  FilePosition position_of_rest() const;
  void take_rest_of(FollowedFile& original);

  // --- Reading
  bool is_readable() const;
  bool has_more() const { return wants_read_; }
  // Whether reading is of use even if no row can be handed out.
  bool has_known_rows() const { return is_unread() || matcher_.may_skip() || position_.lacks_csv_state; }
  // It is tried again later.
  void block(const Error& error);
  // Nothing if the file has changed or is blocked. Does not move the cursor, so the chunk may be dropped.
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
  const std::string& state_error() const { return saver_.error(); }

  // --- Status
  bool is_pending() const { return batch_.has_value() || (has_content() && (wants_read_ || is_blocked_)); }
  bool is_waiting() const { return copy_wait_ == CopyWait::waiting; }
  std::uint64_t skipped_lines() const { return std::max(skipped_lines_, position_.cursor.csv.skipped); }
  // How long its last line has lacked an ending without a change, also before this run. Otherwise 0.
  Nanoseconds fragment_age(Nanoseconds monotonic, Nanoseconds wall) const;
  // A catch-up waits for the rows that it has now. What has failed is tried again at once.
  void mark();
  void add_to(MarkedFiles& marked) const;

 private:
  enum class State : std::uint8_t {
    present,                   // at its path
    displaced,                 // its path may have other content, and the next scan looks for its heir
    compressed,                // its archive is at its path, but it is still detached
    compressed_and_displaced,  // that archive is displaced
    detached,                  // no path has it, but it is open
    missing,                   // only the position remains
  };
  enum class CopyWait : std::uint8_t { none, waiting, over };
  struct Batch {
    std::vector<std::uint64_t> digests;  // also of the known rows between the new ones
    std::size_t messages = 0, unacknowledged = 0;
    RowCursor end;
    std::uint64_t examined = 0;
    bool is_of_former_content = false, precedes_other_file = false;
  };

  Nanoseconds now() const { return context_.clock.monotonic(); }
  void enter(State state);
  bool is_at_path() const { return state_ == State::present || state_ == State::compressed; }
  bool has_content() const { return state_ != State::missing; }
  void end_detachment();
  Nanoseconds quiet_at() const { return changed_at_ + context_.options.quiet; }
  bool was_quiet_when_found() const;
  bool awaits_header() const { return lacks_header() && !is_blocked_ && !is_detached(); }
  // Whether its last line needs no ending once it is quiet.
  bool may_end() const;
  Result<bool> is_in_place(FileSystem& fs);
  void note_stamp(const Sighting& seen);
  void note_size(std::uint64_t size);
  void move_to(const std::string& path, const Sighting& seen, State state);
  std::optional<PathStamp> open_stamp() const;
  void rewind();
  void unblock();
  Result<std::optional<RowChunk>> read_unless_changed(FileSystem& fs, std::size_t max);
  Result<std::optional<RowChunk>> read_from(File& file, std::uint64_t size, std::size_t max, bool ended);
  Result<void> rewind_if_row_continues(File& file);
  std::optional<RowChunk> refuse_archive(const Error& error);
  void judge_missing_header(RowChunk& chunk);
  void replay(RowChunk& chunk);
  void remember_content(const RowChunk& chunk);
  void judge_replacement();
  void start_anew();
  void note_history_error(const Error& error);
  void hand_out(RowChunk chunk, std::size_t skipped, FollowedIds& ids, std::vector<Incoming>& messages);
  void set_examined(std::uint64_t examined);

  FollowContext& context_;
  FilePosition position_;
  PositionSaver saver_{context_, position_};
  RowMatcher matcher_{context_, position_, saver_};
  WaitingLine waiting_line_{context_, position_, saver_};
  State state_ = position_.is_missing ? State::missing : State::present;
  RowReader reader_{context_.options};
  std::optional<Batch> batch_;
  std::unique_ptr<PositionUpgrade> upgrade_;  // only for a position of an earlier release

  std::optional<PathStamp> stamp_;  // as last seen in this run
  Nanoseconds changed_at_{0}, recheck_at_ = Nanoseconds::max();
  Nanoseconds displaced_at_{0};
  std::uint64_t upload_size_ = 0;
  bool was_out_of_reach_ = false;
  bool has_changed_ = false;  // in this run

  bool is_rest_ = false;  // of another position
  std::unique_ptr<File> open_;

  Nanoseconds reread_at_ = Nanoseconds::min();
  RowCursor replayed_;  // while the position lacks the CSV state
  std::uint64_t skipped_lines_ = 0;

  bool wants_read_ = true, has_fragment_ = false, awaits_row_ = false, is_blocked_ = false;
  bool is_unfinished_archive_ = false, has_successor_ = false;
  std::optional<bool> is_inside_line_;  // the last row that was read has no ending; unknown after a start
  std::optional<std::uint64_t> sought_successor_at_;
  Nanoseconds header_due_at_ = Nanoseconds::max();
  Nanoseconds retry_at_ = Nanoseconds::min();
  std::optional<std::uint64_t> marked_size_;
  Nanoseconds copy_wait_until_{0};
  CopyWait copy_wait_ = CopyWait::none;
};

}  // namespace holdfast
