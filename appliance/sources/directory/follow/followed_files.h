// The files that one source follows. Finds new ones, and moves each position to the file that has its content.
//
// A scan first observes the known files and then lists the directory, so the listing has the new name of each file
// that was found displaced. Threads: one. Each FileSystem must offer FileTimes, and is only read.
#pragma once

#include <list>
#include <map>
#include <string>
#include <vector>

#include "appliance/intake/state/loss_notice.h"
#include "appliance/sources/directory/files/directory_tree.h"
#include "appliance/sources/directory/follow/followed_file.h"

namespace holdfast {

class FollowedFiles {
 public:
  // The references outlive it. `state` is the state directory.
  FollowedFiles(const DirectoryOptions& options, const Clock& clock, FileSystem& state, LossNotice& lost,
                LossNotice& replaced);
  // Once, before all other calls.
  Result<void> load();

  Nanoseconds next_scan() const { return context_.wants_scan ? Nanoseconds::min() : next_scan_; }
  // With `marks`, a catch-up waits for what it finds. An error is about the directory itself.
  Result<void> scan(FileSystem& fs, bool marks);
  MarkedFiles marked_files() const;

  // With a `max` of 0, read() only learns how files begin and skips known rows. It takes about a second at most.
  bool can_read(std::size_t max) const;
  std::vector<Incoming> read(FileSystem& fs, std::size_t max);
  void acknowledge(std::span<const Incoming> committed);
  void save(bool at_once);

  // The alerts about files that are not read.
  std::vector<Alert> obstacles() const;
  // Adds the counts and all alerts.
  void report(SourceStatus& status) const;

 private:
  using Stamps = std::map<std::string, PathStamp>;
  // Why a file is taken for a displaced one, the strongest first.
  enum class Evidence : std::uint8_t { inode, name, same_path, anchors, shorter_copy };

  // Where a displaced file was last seen.
  struct Departure {
    FollowedFile* file;
    std::string path;
    std::int64_t modified_ns;
    bool was_stopped;
  };

  bool observe_all(FileSystem& fs);
  // Returns the files that may be new, or with `seeks_heirs` all that may take a position.
  Result<Stamps> list(FileSystem& fs, bool lists_all, bool seeks_heirs);
  void place_displaced(FileSystem& fs, Stamps& candidates);
  bool is_heir(FileSystem& fs, const FollowedFile& file, const Stamps::value_type& candidate, Evidence evidence) const;
  std::vector<FileRow> first_rows(FileSystem& fs, const std::string& path) const;
  // Whether the file at `original` begins like the one at `path`, with at least as many rows.
  bool is_copy_of(FileSystem& fs, const std::string& path, const std::string& original) const;
  // Follows the files that had the path after that one, and were rotated out of `include` before a scan saw them.
  void adopt_unseen(FileSystem& fs, const Departure& departure, const Stamps& candidates);
  void settle_without_heir(FileSystem& fs, FollowedFile& file);
  // Whether `file` reads the rows itself, rather than waiting or giving way to a missing file's position.
  bool introduce(FileSystem& fs, FollowedFile& file, std::span<const FileRow> rows);
  void release_path(const FollowedFile& file);
  void give_path(const std::string& path, FollowedFile& file);
  void note_loss(const FollowedFile& file);

  FollowContext context_;
  const DirectoryOptions& options_ = context_.options;
  LossNotice& lost_;
  DirectoryTree tree_{options_, context_.clock};
  std::list<FollowedFile> files_;                 // in the order of reading
  std::map<std::string, FollowedFile*> owners_;   // by path; none is missing
  std::map<std::string, FollowedFile*> readers_;  // by receipt
  BlockedFiles unlisted_;
  Nanoseconds next_scan_ = Nanoseconds::min(), next_notice_sync_ = Nanoseconds::min();
};

}  // namespace holdfast
