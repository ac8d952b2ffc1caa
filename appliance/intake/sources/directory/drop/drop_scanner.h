// Finds the files in a drop directory that are ready. Changes nothing on the disk.
//
// A file is quiet if two of our own observations, `quiet` apart on the monotonic clock, gave the same stamp. The file's
// times are only compared with each other, because rsync keeps old ones and clocks are wrong. The pause between scans
// grows with the directory, so that waiting files cost well under 1 % of a core.
//
// A file that is open for writing is not ready, unless it has a marker. Its quiet time starts when it is closed.
// A kept file that is split is ready after `quiet` even while it is open or changing. It is then *growing*.
//
// With KeptFiles, it tracks only the files that were not sent. Scans can then be minutes apart, so the waiting files
// are also checked between them.
//
// Threads: one. Each FileSystem must offer FileTimes.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "appliance/intake/sources/directory/drop/writer_watch.h"
#include "appliance/intake/sources/directory/files/blocked_files.h"
#include "appliance/intake/sources/directory/files/directory_tree.h"
#include "appliance/intake/sources/directory/files/marked_files.h"
#include "appliance/intake/sources/directory/kept/kept_files.h"
#include "spool/fs/file_times.h"

namespace holdfast {

// Names that the latest complete scan saw and does not track.
struct UntrackedNames {
  std::uint64_t without_marker = 0;
  std::uint64_t skipped = 0;       // by their name or type
  std::uint64_t beyond_limit = 0;  // tracked once others have been taken
};

class DropScanner {
 public:
  // All outlive it. The pointers may be null.
  DropScanner(const DirectoryOptions& options, const Clock& clock, KeptFiles* kept, WriterWatch* writers = nullptr)
      : options_(options), clock_(clock), kept_(kept), writers_(writers) {}

  bool is_scanning() const { return is_scanning_; }
  Nanoseconds next_scan() const { return hurries() ? Nanoseconds::min() : std::min(next_scan_, next_check_); }
  // Starts a scan or continues it, for about a second at most. An error is about the drop directory itself.
  Result<void> scan(FileSystem& fs);
  // Forgets all files, as when the directory is gone.
  void reset();

  // Marks the files that the next scan finds, which is due at once. Blocked files are tried again.
  void mark_files();
  MarkedFiles marked_files() const;

  bool has_ready() const { return !ready_.empty(); }
  // The oldest ready files that can be read: at most `files`, and no more once they have `records` or `bytes`. Each
  // becomes ready again in the next scan, unless it is forgotten or blocked.
  std::vector<std::string> take_ready(FileSystem& fs, std::size_t files, std::size_t records, std::uint64_t bytes);
  void forget(const std::string& path);
  // The file is tried again later.
  void block(const std::string& path, const char* verb, const Error& error);

  std::size_t tracked() const { return entries_.size(); }
  std::size_t ready() const { return ready_.size(); }
  const UntrackedNames& untracked() const { return untracked_; }
  const BlockedFiles& blocked_files() const { return blocked_files_; }
  const BlockedFiles& blocked_directories() const { return blocked_directories_; }
  // About files that have been open or have kept changing for many quiet periods, if there are any.
  std::optional<Alert> never_quiet_alert() const;

 private:
  enum class State : std::uint8_t { unstamped, waiting, ready, blocked };
  // A change that the first observation finds may precede the mark. Only a later one shows that the file is changing.
  enum class Marking : std::uint8_t { none, unobserved, observed, changing };
  struct Entry {
    PathStamp stamp;
    Nanoseconds ready_at{0};  // if it has not changed by then
    // The remaining fields share eight bytes, because there can be 200,000 entries.
    std::chrono::duration<float> changing_for{0};
    std::uint8_t scan = 0;  // that saw it last
    State state = State::unstamped;
    Marking marking = Marking::none;
    std::uint8_t changes : 6 = 0;  // during changing_for; it stops at the number that an alert needs
    bool is_open : 1 = false;
    bool is_growing : 1 = false;
  };

  bool hurries() const { return hurries_ || (kept_ != nullptr && kept_->wants_census()); }
  void begin_scan(FileSystem& fs);
  void sift(FileSystem& fs, std::string path);
  bool is_unsent(FileSystem& fs, const std::string& path, const Entry& entry, Nanoseconds until);
  bool waits_for_examination(const std::string& path) const;
  void queue_newly_ready();
  Result<void> list(FileSystem& fs, const std::string& directory);
  void see_file(std::string path, Nanoseconds now);
  // Returns its entry if the file is ready.
  Entry* observe(FileSystem& fs, const std::string& path);
  void stamp_for_scan(FileSystem& fs, const std::string& path);
  void finish_scan();
  // Nothing if the file cannot be sent, which blocks it.
  std::optional<std::size_t> count_records(FileSystem& fs, const std::string& path, Entry& entry, std::size_t enough);

  const DirectoryOptions& options_;
  const Clock& clock_;
  KeptFiles* const kept_;
  WriterWatch* const writers_;
  DirectoryTree tree_{options_, clock_};
  std::unordered_map<std::string, Entry> entries_;
  std::set<std::string> never_quiet_;
  std::deque<std::string> ready_;
  UntrackedNames untracked_;
  BlockedFiles blocked_files_, blocked_directories_;
  Nanoseconds next_scan_ = Nanoseconds::min(), next_check_ = Nanoseconds::max();
  bool hurries_ = false, must_mark_ = false;

  // Of the scan in progress.
  std::uint8_t scan_ = 0;  // from 1 to 255, and then from 1 again
  bool is_scanning_ = false, marks_ = false, is_census_ = false;
  bool only_checks_ = false;         // it lists nothing
  std::deque<std::string> to_sift_;  // of one directory; they may have been sent
  std::vector<std::string> to_stamp_;
  std::vector<std::pair<std::int64_t, std::string>> newly_ready_;  // with their modification times
  UntrackedNames counted_;
  BlockedFiles unlisted_;
  std::size_t early_stamps_ = 0;
  Nanoseconds pause_{0};  // that its work has earned
};

}  // namespace holdfast
