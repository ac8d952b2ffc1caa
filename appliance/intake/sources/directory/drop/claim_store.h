// The files that a directory source has taken from its producers and not yet deleted.
//
//     .holdfast/lock                 locked by the one source that has claims here; also a reserve of disk space
//     .holdfast/ID/dir/NAME          a claimed file, under its own path. ID is random, and one batch shares it
//     .holdfast/ID/dir/.NAME         its marker, until the file's rename is synced. No dot file is ever claimed
//     .holdfast/ID/SECONDS.tmp       empty; the monotonic time of the latest commit. No such name is claimed either
//     .holdfast/ID/.ids.tmp          for each split file, two u64: a digest of its path, and its first fingerprint
//
// A claim takes these steps, and each is synced before the next: make the directories, rename the markers, rename the
// files, remove the markers. So after a power loss a file is in its old place or in the claim, and no marker is left
// to vouch for a later file of that name. recover() puts a marker back if its file was not moved. Deletions are not
// synced: a claim that comes back is sent under the same key.
//
// Another program may remove any of this at any time, as `rsync --delete` does. claim() then makes .holdfast again, and
// can return files that are gone already, so that its caller notices them.
//
// After an error from claim() or recover(), that claim's files are found only by the next store.
// Threads: one.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "spool/base/clock.h"
#include "spool/fs/file_times.h"

namespace holdfast {

// One directory below .holdfast. Only ClaimStore changes it.
struct ClaimDirectory {
  std::string id;
  std::optional<std::chrono::seconds> committed_at{};
  std::set<std::string> directories{};  // relative to it; "" is itself
  std::size_t files = 0;
  std::map<std::uint64_t, std::uint64_t> fingerprints{};  // as in .ids.tmp

  // Releases up to 0.7.0 made shorter ids.
  bool is_of_earlier_release() const;
  // Of the file that records `committed_at`.
  std::string commit_location() const;
};

struct ClaimedFile {
  std::shared_ptr<ClaimDirectory> claim;
  std::string path;                      // where it was dropped
  bool is_in_place = false;              // a kept file, whose claim is only an id
  std::uint64_t sent_bytes = 0;          // of a kept file: the beginning that an earlier version had
  std::optional<PathStamp> stored_as{};  // if it still has this stamp, it need not be read

  // Where it is now.
  std::string location() const;
};

// All that a PieceSender needs of the files. `not_found`: the file is gone.
class ClaimReader {
 public:
  virtual ~ClaimReader() = default;
  virtual Result<PathStamp> stamp(const ClaimedFile& file) = 0;
  virtual Result<std::unique_ptr<File>> open_file(const ClaimedFile& file) = 0;
};

// Where a source has the files that it is sending: a ClaimStore, or an InPlaceStore.
class FileStore : public ClaimReader {
 public:
  struct Refusal {
    std::string path;
    Error error;
  };
  struct Claimed {
    std::vector<ClaimedFile> files;
    std::vector<Refusal> refused;  // these stay where they are
  };

  virtual Result<std::shared_ptr<FileSystem>> directory() = 0;
  virtual bool is_recovered() const = 0;
  // Some of the files that an earlier store has left. Requires !is_recovered().
  virtual Result<std::vector<ClaimedFile>> recover() = 0;
  virtual Result<Claimed> claim(std::span<const std::string> paths, bool with_markers) = 0;
  // `invalid`: it exceeds `limit`.
  virtual Result<Bytes> read(const ClaimedFile& file, std::size_t limit) = 0;
  // Returns the first fingerprint that was given for the file, so that its rows keep their ids if it grows. That is not
  // synced: after a power loss, an unchanged file gives the same one again.
  virtual std::uint64_t keep_fingerprint(const ClaimedFile& file, std::uint64_t fingerprint);
  // All messages of the file with this stamp are committed.
  virtual void note_stored(const ClaimedFile& /*file*/, const PathStamp& /*stamp*/) {}
  // Records the time for recover(). Best effort.
  virtual void note_commit(ClaimDirectory& /*claim*/, Nanoseconds /*now*/) {}
  // For a stored file that the source has finished with.
  virtual Result<void> remove(const ClaimedFile& file) = 0;
  // For a file that someone else has removed.
  virtual void forget(const ClaimedFile& file) = 0;
};

// The files of all claims. Changes nothing.
Result<std::vector<ClaimedFile>> list_claimed_files(FileSystem& fs);
// Those that were written after their claim's latest commit.
std::uint64_t count_changed_claims(FileSystem& fs);

class ClaimStore final : public FileStore {
 public:
  // Whether an earlier store has left claims. Creates nothing.
  static Result<bool> has_claims(FileSystem& fs);
  // `fs` is rooted in the drop directory. `unavailable`: another source or process has claims there.
  // `prepare` gets each new directory of a claim, before files are moved there.
  static Result<std::unique_ptr<ClaimStore>> open(std::unique_ptr<FileSystem> fs,
                                                  std::function<void(const std::string&)> prepare);
  // Durably deletes some of list_claimed_files(), while no source runs.
  static Result<void> remove_all(std::unique_ptr<FileSystem> fs, std::span<const ClaimedFile> files);

  Result<std::shared_ptr<FileSystem>> directory() override { return fs_; }

  bool is_recovered() const override { return unrecovered_.empty(); }
  // The files of one claim that an earlier store has left. Their names are synced.
  Result<std::vector<ClaimedFile>> recover() override;
  // Likewise, the names are synced when it returns.
  Result<Claimed> claim(std::span<const std::string> paths, bool with_markers) override;

  // Syncs the file first, or a power loss could leave other content under the claim.
  Result<Bytes> read(const ClaimedFile& file, std::size_t limit) override;
  // For reading in parts. It syncs the file likewise.
  Result<std::unique_ptr<File>> open_file(const ClaimedFile& file) override;
  Result<PathStamp> stamp(const ClaimedFile& file) override { return times_of(*fs_).stamp(file.location()); }
  std::uint64_t keep_fingerprint(const ClaimedFile& file, std::uint64_t fingerprint) override;
  void note_commit(ClaimDirectory& claim, Nanoseconds now) override;
  Result<void> remove(const ClaimedFile& file) override;
  void forget(const ClaimedFile& file) override;

 private:
  using Paths = std::vector<std::string>;

  explicit ClaimStore(std::unique_ptr<FileSystem> fs) : fs_(std::move(fs)) {}
  Result<void> take_lock();
  Result<void> retake_lock_if_removed();
  Result<void> make_directory(const std::string& path);
  Result<void> make_directories(ClaimDirectory& claim, const std::string& directory);
  Result<void> move(const std::string& from, const std::string& to);
  Result<void> sync_claim(const ClaimDirectory& claim);
  Result<void> sync_renames(const ClaimDirectory& claim);
  Result<void> settle_markers(const ClaimDirectory& claim, const Paths& marked, const Paths& moved);
  void replace_time(ClaimDirectory& claim, std::optional<std::chrono::seconds> time);
  std::vector<ClaimedFile> files_of(ClaimDirectory claim, Paths paths);
  void remove_directories(ClaimDirectory& claim);
  void fill_reserve();
  bool release_reserve();

  const std::shared_ptr<FileSystem> fs_;
  std::function<void(const std::string&)> prepare_;
  std::unique_ptr<File> lock_;
  std::vector<ClaimDirectory> unrecovered_;
};

}  // namespace holdfast
