// Decides which files of a source with `keep_files` were sent, by the rules in FORMAT.md. It only reads the directory.
//
// A source that no longer has the key uses this too, so that it leaves those files alone.
//
// Threads: one. Each FileSystem is rooted in the source's directory, and must offer FileTimes.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/files/directory_options.h"
#include "appliance/intake/sources/directory/kept/kept_list.h"
#include "spool/fs/file_times.h"

namespace holdfast {

// Whether two times of a file can be the same local time, which is what FAT stores, read in different zones.
bool is_same_local_time(std::int64_t one_ns, std::int64_t other_ns);

// The head of the version that has the first `size` bytes of the file.
Result<std::uint32_t> read_kept_head(FileSystem& fs, const std::string& path, std::uint64_t size);

class KeptFiles {
 public:
  enum class Verdict : std::uint8_t {
    unsent,
    sent,
    unfinished,  // call examine() again
  };

  struct Examined {
    KeptVersion version;
    KeptVersion sent{};  // an earlier version that a split file begins with, whose size includes a later line ending
  };

  // Reads the list. Null if the source neither keeps files nor has kept any. `clock` outlives it.
  static std::unique_ptr<KeptFiles> open(const DirectoryOptions& options, KeptList list, const Clock& clock);

  // Whether a version with this stamp is remembered. With `reads_head`, a file on FAT must also have its start.
  bool has_version(FileSystem& fs, const std::string& path, const PathStamp& stamp, bool reads_head);
  // The same for a scan. Call it for a directory's files in the order of their listing, after begin_directory().
  bool skips(FileSystem& fs, const std::string& path);
  void begin_directory();
  // How long a file must keep this stamp before it is read, whatever `ready` says.
  Nanoseconds least_wait(FileSystem& fs, const std::string& path, const PathStamp& stamp) const;

  // Compares a ready file with the remembered versions, until the monotonic time `until`. Requires is_saved()
  // before each batch, or a crash could give a file another number. Of a file that `is_growing`, only whole lines
  // count.
  Result<Verdict> examine(FileSystem& fs, const std::string& path, PathStamp stamp, bool is_growing, Nanoseconds until);
  bool is_full() const { return is_full_; }
  // The file whose examination is unfinished, or an empty text.
  const std::string& unfinished() const { return reading_.path; }

  // The versions that examine() has found unsent since the last call.
  std::map<std::string, Examined> take_examined() { return std::exchange(examined_, {}); }
  // From then until release(), the file is being sent.
  void take(const std::string& path) { taken_.insert(path); }
  void release(const std::string& path) { taken_.erase(path); }
  bool is_taken(const std::string& path) const { return taken_.contains(path); }
  void remember(const std::string& path, const KeptVersion& version) { list_.remember(path, version); }
  // For a file that has arrived in pieces, and cannot be read now. Returns whether that is saved.
  bool remember_absent(const PiecedFile& file, const PieceDigest& digest);
  // Call it after each batch, and regularly. A failure raises an alert, and is retried.
  void save();
  bool is_saved() const { return is_loaded_ && list_.is_saved(); }

  // A census is a scan of all directories, after which a full list forgets files that are gone.
  bool wants_census() const { return is_full_ && clock_.monotonic() >= next_census_; }
  void begin_census() { list_.mark_all_absent(); }
  void note_present(const std::string& path);
  void end_census();
  // No file waits any more.
  void note_idle() { is_full_ = false; }

  // Claims from before `keep_files` was set are being sent.
  void note_claims(std::size_t count);
  // Why no file can be taken until an operator acts.
  std::optional<Alert> blocking_alert() const;
  void report(SourceStatus& status) const;

 private:
  struct Reading {
    std::string path;
    PathStamp stamp{};
    std::uint64_t offset = 0;
    PieceDigest digest{};
    KeptVersion beginning{};  // the longest one that the file has
    bool is_own = false;      // that is a version of the same path
  };

  KeptFiles(DirectoryOptions options, KeptList list, const Clock& clock)
      : options_(std::move(options)), list_(std::move(list)), clock_(clock) {}
  // Nothing if it is unfinished.
  Result<std::optional<Reading>> read_digest(FileSystem& fs, const std::string& path, const PathStamp& stamp,
                                             Nanoseconds until);
  // Notes the versions that end in `piece`, which follows the bytes that were read.
  void find_beginning(Reading& reading, ByteView piece);

  const DirectoryOptions options_;
  KeptList list_;
  const Clock& clock_;
  Reading reading_;
  std::map<std::string, Examined> examined_;
  std::set<std::string> taken_;
  std::size_t samples_left_ = 0;  // of the current directory
  bool doubts_stamps_ = false;    // likewise
  bool is_loaded_ = false, is_full_ = false;
  Nanoseconds next_census_ = Nanoseconds::min(), retry_at_ = Nanoseconds::min();
  std::uint64_t finds_ = 0;
  std::string last_find_, list_error_;
};

}  // namespace holdfast
