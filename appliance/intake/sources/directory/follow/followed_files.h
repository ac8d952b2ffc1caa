// The files that one source follows. Finds new ones, and moves each position to the file that has its content.
//
// A scan first observes the known files and then lists the directory, so the listing has the new name of each file
// that was found displaced. Before it concludes anything from an absence, it lists again to rule out a rotation in
// progress. Threads: one. Each FileSystem must offer FileTimes, and is only read.
#pragma once

#include <list>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "appliance/intake/sources/directory/files/directory_tree.h"
#include "appliance/intake/sources/directory/follow/file_catcher.h"
#include "appliance/intake/sources/directory/follow/followed_file.h"
#include "appliance/intake/sources/directory/follow/heirs.h"
#include "appliance/intake/sources/directory/follow/rotated_names.h"
#include "appliance/intake/sources/directory/follow/without_heir.h"
#include "appliance/intake/state/loss_notice.h"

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
  // The directory cannot be used, as when its share is down.
  void note_out_of_reach();

  // How many losses it has reported in this run.
  // The alerts about files that are not read.
  std::vector<Alert> obstacles() const;
  // Adds the counts and all alerts.
  void report(SourceStatus& status) const;

 private:
  struct Listing {
    Stamps files;                                  // that may be new, or take a position
    std::map<std::string, std::string> originals;  // of those that are rotated copies
  };

  void sort_files();
  bool observe_all(FileSystem& fs);
  const RotatedNames& names();
  // With `seeks_heirs`, it has all files that may take a position.
  Result<Listing> list(FileSystem& fs, bool lists_all, bool seeks_heirs);
  // Moves positions and follows rotated copies. False if a rotation was in progress, so that it must be repeated.
  Result<bool> arrange(FileSystem& fs, bool marks, Listing& listing);
  // Lists again, and updates the stamps of files that were truncated meanwhile.
  Result<bool> is_stable(FileSystem& fs, Listing& listing, bool lists_all, bool seeks_heirs);
  // A file with the name of a removed one is a family of its own if another logger writes to its directory.
  void place_displaced(FileSystem& fs, Listing& listing, std::span<const Evidence> evidences);
  void note_baseline(FileSystem& fs);
  std::int64_t copies_from(const std::string& original);
  // Whether the copy is newer than what was read under its original's name, and no followed file has its content.
  bool is_unseen_copy(FileSystem& fs, const std::string& path, const PathStamp& stamp, const std::string& original);
  void follow(const std::string& path, const PathStamp& stamp, const std::string& first_path);
  void seek_successor(FollowedFile& file);
  void follow_new_files(const Stamps& files);
  void advance_copies_from();
  Result<HeirlessFile> examine_heirless(FileSystem& fs, FollowedFile& file, const std::optional<PathStamp>& at_path,
                                        const Listing& listing);
  Result<HeirlessFile::AtPath> compare_upload(FileSystem& fs, FollowedFile& file, const PathStamp& stamp);
  void settle_without_heir(FileSystem& fs, FollowedFile& file, const Listing& listing);
  // Whether rows may have been added to the file during a stop, after which it was not found.
  bool may_lack_rows(const FollowedFile& file, const Listing& listing);
  // An archive, or a rotated copy of a followed name. No logger appends to it.
  bool is_copy(const std::string& path);
  // Whether a rotated copy that was made since the unread file was last seen has a position of its own.
  bool has_followed_copy(const FollowedFile& file) const;
  bool is_read_as_archive(const FollowedFile& file) const;
  // Equal for files of which a newer one finishes an older one.
  std::string series_of(const std::string& path) const;
  void note_series();
  // Whether the file that now has the path of the missing one is a later file of its logger, like next week's
  // "Mon.csv".
  bool reuses_name_of(const FollowedFile& missing, const FollowedFile& file) const;
  void drop_unread_archives_with_owners();
  // Whether its open file must be read to its end, because no file in the directory has that content.
  bool has_departed(FileSystem& fs, FollowedFile& file);
  // Reads `path` from its start under the file's position. A new position finishes a departed file.
  void restart(FileSystem& fs, FollowedFile& file, const std::string& path, const PathStamp& stamp);
  // Whether `file` reads the rows itself, rather than waiting or giving way to a missing file's position.
  bool introduce(FileSystem& fs, FollowedFile& file, std::span<const FileRow> rows);
  void continue_times(FollowedFile& file) const;
  // Gives each caught file to its position, if it has one. Returns how many, at the front, had left their paths.
  std::size_t hand_over_caught(FileSystem& fs);
  // Gives positions to the first `count`, unless a followed file has their content.
  void follow_caught(FileSystem& fs, std::size_t count);
  bool attach_to_archive(FileSystem& fs, CaughtFile& caught, const PathStamp& stamp);
  // Whether a followed file other than `except` is the open one, or a copy or an archive of it.
  bool is_followed(FileSystem& fs, File& open, const PathStamp& stamp, const FollowedFile* except);
  void keep_files_open(FileSystem& fs);
  void remove_expired();
  void release_path(const FollowedFile& file);
  void give_path(const std::string& path, FollowedFile& file);
  void note_loss(FollowedFile& file);

  FollowContext context_;
  const DirectoryOptions& options_ = context_.options;
  DirectoryTree tree_{options_, context_.clock};
  std::optional<RotatedNames> names_;  // made when a scan needs them
  std::optional<std::int64_t> baseline_;
  bool is_baseline_saved_ = false;
  bool is_first_scan_ = true, marks_again_ = false;
  // A card or a share must stay free to be unmounted, and its files to be renamed. Its inodes may also change.
  bool is_local_disk_ = false, has_new_inodes_ = false;
  std::optional<Nanoseconds> unstable_since_;
  // By series_of(), as seen before the latest stop, or before the directory went out of reach.
  std::map<std::string, std::vector<WritingPeriod>> series_;
  FileCatcher catcher_{options_.directory};
  std::vector<CaughtFile> caught_;                // that have no position yet
  std::set<std::string> links_;                   // included names that are not regular files
  std::list<FollowedFile> files_;                 // in the order of reading
  std::map<std::string, FollowedFile*> owners_;   // by path; none is missing
  std::map<std::string, FollowedFile*> readers_;  // by receipt
  BlockedFiles unlisted_;
  Nanoseconds next_scan_ = Nanoseconds::min(), next_notice_sync_ = Nanoseconds::min();
  std::uint64_t new_files_ = 0;  // in this run
};

}  // namespace holdfast
