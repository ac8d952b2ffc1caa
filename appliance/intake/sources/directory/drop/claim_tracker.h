// Takes each claimed file from its first read to its deletion. A file is deleted only if all its messages were
// acknowledged and it has not changed since it was read.
//
// A file that is open for writing is not deleted, and is read only if it is split and ends with a whole line. Not every
// writer can be seen. So with `ready = "quiet"`, or once a claim has changed, the file is kept for ten more minutes,
// and up to a week in WatchedClaims if a writer is possible. If it changes, it is read again when it is quiet.
// After a restart, claims without `stored_as` are read again, and the spool recognises what it has. The ten minutes
// then go on from the last commit, and a reboot ends them, so that a device with short uptimes deletes its files too.
//
// A large file is left to the PieceSender, one at a time. It counts as acknowledged with its join, for which any number
// of files may wait. Later files of the same path are held, even while it is blocked or changing (P4).
//
// With `keep_files`, the store only forgets a file that it is told to delete, and reports a changed one as gone.
//
// Every file is checked regularly, whatever its state, so that UnstoredClaims learns of one that vanishes.
//
// Threads: one.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <utility>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/drop/claim_store.h"
#include "appliance/intake/sources/directory/drop/claim_subjects.h"
#include "appliance/intake/sources/directory/drop/piece_sender.h"
#include "appliance/intake/sources/directory/drop/watched_claims.h"
#include "appliance/intake/sources/directory/drop/writer_watch.h"
#include "appliance/intake/sources/directory/files/blocked_files.h"
#include "appliance/intake/sources/directory/files/file_messages.h"
#include "appliance/intake/sources/directory/files/marked_files.h"
#include "appliance/intake/sources/directory/files/unstored_claims.h"
#include "spool/fs/file_times.h"

namespace holdfast {

inline constexpr Nanoseconds kClaimLingers = std::chrono::minutes(10);

class ClaimTracker {
 public:
  // The references outlive it. Receipts start at `first_receipt`.
  // `pieces` is null without `pieces_above`.
  ClaimTracker(std::unique_ptr<FileStore> store, UnstoredClaims& unstored, const ClaimSubjects& subjects,
               WriterWatch& writers, WatchedClaims& watched, DaySeries& days, PieceSender* pieces,
               const DirectoryOptions& options, const Clock& clock, std::uint64_t first_receipt)
      : store_(std::move(store)),
        unstored_(unstored),
        subjects_(subjects),
        writers_(writers),
        watched_(watched),
        days_(days),
        pieces_(pieces),
        options_(options),
        clock_(clock),
        next_receipt_(first_receipt) {}

  FileStore& store() { return *store_; }
  void add(std::vector<ClaimedFile> files, bool are_recovered);

  bool has_unread() const { return reading_.has_value() || !unread_.empty(); }
  // At most `max` messages, and no more once they have `bytes`.
  std::vector<Incoming> read(std::size_t max, std::uint64_t bytes);
  // Lets the PieceSender work on the first large file with work. Returns false if it has to wait, or there is none.
  bool read_large_file();
  // Ignores the receipts of other trackers.
  void acknowledge(const Incoming& message);

  // Looks for changes and deletes files, as far as that is due, for about a second at most.
  void check();
  Nanoseconds next_check() const { return checks_.empty() ? Nanoseconds::max() : checks_.begin()->first; }

  // Makes the check of every file due, and tries blocked ones again.
  void mark_files();
  // Of the files whose receipts are below `end`.
  MarkedFiles marked_files(std::uint64_t end) const;

  std::size_t size() const { return files_.size(); }
  std::size_t kept() const { return kept_; }  // committed, and waiting for their deletion
  std::size_t changing() const { return changing_; }
  std::size_t in_pieces() const { return large_.size(); }
  const BlockedFiles& blocked() const { return blocked_; }
  // About a file that has been held for `at_least`, and whose predecessor is blocked or changing.
  std::optional<Alert> held_alert(Nanoseconds at_least) const;
  std::uint64_t next_receipt() const { return next_receipt_; }
  // Whether a line since the previous call contained a CR.
  bool take_carriage_return() { return std::exchange(saw_carriage_return_, false); }
  // Lines of CSV files that were not rows, in this run.
  std::uint64_t skipped_lines() const { return skipped_lines_; }
  // Leaves its files to UnstoredClaims, after looking for lost ones for about a second at most. Call it last.
  void release_files();

 private:
  using Checks = std::multimap<Nanoseconds, std::uint64_t>;
  enum class State : std::uint8_t { unread, held, committing, in_pieces, kept, changing, blocked };
  // Claims are recovered in no order. A file with committed pieces was first, and the others go by modification time.
  enum class Seniority : std::uint8_t { partly_committed, recovered, in_this_run };
  struct Tracked {
    ClaimedFile file;
    std::uint64_t receipt = 0;
    State state = State::unread;
    Seniority seniority = Seniority::in_this_run;
    Nanoseconds held_since{0};
    PathStamp stamp{};
    Nanoseconds read_at{0};                  // changing or blocked: when to read it, if the stamp stays
    std::optional<Nanoseconds> delete_at{};  // unless a later read yields a new record
    std::size_t unacknowledged = 0;
    bool lingers = false;
    bool is_of_earlier_boot = false;
    bool is_cut_short = false;  // committing: its rest was not read, so it is blocked next
    bool awaits_check = false;  // since mark_files()
    bool changed_since_mark = false;
    std::string blocked_as{};  // its entry in blocked_
    std::optional<Checks::iterator> check{};
  };
  struct Reading {
    std::uint64_t receipt;
    FileMessages messages;
    std::string subject;
    // For a CSV file, which is read in parts.
    RowReader rows;
    std::unique_ptr<File> file{};
    RowCursor cursor{};
  };

  void join_queue(Tracked& tracked);
  void leave_queue(Tracked& tracked);
  bool is_held(const Tracked& tracked) const;
  // Returns whether it must wait for an earlier file of its path.
  bool hold_if_later(Tracked& tracked, bool is_large);
  bool step_large_file(Tracked& tracked);
  void finish_large_files();
  void read_again(Tracked& tracked);
  void start_reading(std::uint64_t receipt);
  // `start` is the beginning of a split file.
  FileOrigin origin_of(const Tracked& tracked, ByteView start);
  // While the reading has no message, as in the part of a kept file that was sent.
  void seek_message(Reading& reading);
  void read_failed(std::uint64_t receipt, const Error& error);
  // Ends the reading, unless its file has more rows.
  void read_next_part(Reading& reading);
  void read_rows(Reading& reading, Tracked& tracked);
  void set_delete_time(Tracked& tracked);
  void committed(std::uint64_t receipt, Tracked& tracked);
  void check_one(std::uint64_t receipt);
  Writer writer_of(const Tracked& tracked, const PathStamp& stamp);
  bool awaits_close(const Tracked& tracked);
  // For a file whose deletion is due. Returns when to decide again, or nothing if it may be deleted.
  std::optional<Nanoseconds> postpone_deletion(const Tracked& tracked);
  void changed(Tracked& tracked, const PathStamp& stamp);
  // Both return the path for blocked_.
  const std::string& mark_blocked(Tracked& tracked);
  const std::string& block(Tracked& tracked, Nanoseconds read_at);
  void unblock(Tracked& tracked);
  void set_state(Tracked& tracked, State state);
  Nanoseconds check_pause() const;
  void schedule(std::uint64_t receipt, Tracked& tracked);
  void schedule_at(std::uint64_t receipt, Tracked& tracked, Nanoseconds time);
  void unschedule(Tracked& tracked);
  void vanished(std::uint64_t receipt);
  void erase(std::uint64_t receipt);

  const std::unique_ptr<FileStore> store_;
  UnstoredClaims& unstored_;
  const ClaimSubjects& subjects_;
  WriterWatch& writers_;
  WatchedClaims& watched_;
  DaySeries& days_;
  PieceSender* const pieces_;
  const DirectoryOptions& options_;
  const Clock& clock_;
  std::uint64_t next_receipt_;
  std::map<std::uint64_t, Tracked> files_;  // by receipt
  std::deque<std::uint64_t> unread_;        // may name files that have vanished
  std::deque<Tracked*> large_;              // those in the state in_pieces
  // By path, from a large file on: the files that are not committed, the earliest first. No queue is empty.
  std::map<std::string, std::vector<Tracked*>> queues_;
  std::optional<Reading> reading_;
  Checks checks_;  // one for each file
  BlockedFiles blocked_;
  std::size_t kept_ = 0, changing_ = 0;
  bool saw_carriage_return_ = false;
  std::uint64_t skipped_lines_ = 0;
};

}  // namespace holdfast
