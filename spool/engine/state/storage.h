// An open spool directory: its keys, journal and record files, and the commit lock that orders new records.
// Threads: any. Appending to the journal needs the commit lock. Changing the data key needs the upkeep lock as well.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "spool/engine/state/catalog.h"
#include "spool/engine/state/frame_reader.h"
#include "spool/engine/state/life.h"
#include "spool/engine/state/spare_manifest.h"
#include "spool/engine/state/stream_places.h"
#include "spool/files/file_lot.h"
#include "spool/format/sealer.h"
#include "spool/format/site_history.h"
#include "spool/index/indexed_pack.h"
#include "spool/journal/journal.h"
#include "spool/kept/drop_notes.h"
#include "spool/record_time.h"

namespace holdfast {

inline constexpr std::uint64_t kFloorStep = 1ull << 32;  // how far the sequence floor is raised at once
// How often it is written down what a data key has sealed, until it is worn; a life that was cut counts one step more.
inline constexpr std::uint64_t kDataKeySteps = 64;

// The damage that readers have found in packs: counted, reported, and queued for a rewrite (R204). Threads: any.
class PackRepairs {
 public:
  explicit PackRepairs(Life& life) : life_(life) {}

  // Parity or the journal has made up for damage. Counts and queues each pack once.
  void note_repaired(const PackKey& pack);
  void note_beyond_repair(const PackKey& pack);  // it is not counted from now on
  void note_relinked(Sequence directory);
  void report(const std::string& text);  // a notice, unless there have been many about packs

  void request_rewrite(const PackKey& pack);
  std::optional<PackKey> take_rewrite();

  std::uint64_t repaired_packs() const { return repaired_packs_; }
  std::uint64_t relinked_names() const { return relinked_names_; }

 private:
  bool is_new(const PackKey& pack);

  Life& life_;
  std::mutex mutex_;
  std::set<PackKey> counted_, to_rewrite_;
  std::set<std::string> reported_;
  std::atomic<std::uint64_t> repaired_packs_{0}, relinked_names_{0};
};

struct CommitBuffers {
  CommitBuffers(RecordFiles& files, bool whole_sync) : direct(files, whole_sync) {}

  Bytes batch;     // reused from commit to commit
  FileLot direct;  // what commits put into files
};
using CommitLock = Guarded<CommitBuffers>::Locked;

// What is fixed from the start of a run to its end.
struct RunInfo {
  std::unique_ptr<File> lock_file;
  std::unique_ptr<SpareManifest> spare;  // used under the upkeep lock
  SiteHistory sites;
  std::uint32_t boot = 0;
  bool unsafe_fs = false;
  bool whole_sync = false;  // sync_all may stand for the sync of each file
};

class Storage {
 public:
  Storage(FileSystem& fs_in, const Clock& clock_in, SpoolOptions options_in, RunInfo run_in, Keyring keys,
          RecordFiles files_in, std::unique_ptr<Journal> journal_in)
      : fs(fs_in),
        clock(clock_in),
        options(std::move(options_in)),
        run(std::move(run_in)),
        keyring(std::move(keys)),
        files(std::move(files_in)),
        journal(std::move(journal_in)) {}

  CommitLock lock_commit() { return commit_.lock(); }
  Sequence take_sequence(const CommitLock&) { return next_sequence_++; }
  Sequence next_sequence() const { return next_sequence_; }
  Sequence first_sequence() const { return first_sequence_; }                  // of this life
  void start_at(Sequence first) { next_sequence_ = first_sequence_ = first; }  // only while the spool is being opened

  FileSystem& fs;
  const Clock& clock;
  const SpoolOptions options;
  const RunInfo run;
  Life life;
  Keyring keyring;
  Sealer sealer{keyring, clock, run.boot};
  const StreamPlaces places{keyring, run.sites.first()};
  RecordFiles files;
  PackFiles packs{fs, keyring.namer(), options.short_name_bytes};
  PackRepairs repairs{life};
  DropNotes drop_notes{fs};
  ChunkCache lookups;                     // for every reader that is not a target
  std::atomic<bool> commit_waits{false};  // for a free segment
  // How many more bytes may arrive before kept files might be in their way (R274).
  std::atomic<std::int64_t> intake_before_measuring{0};
  const std::unique_ptr<Journal> journal;
  std::shared_ptr<TimeSource> times;  // may be null

 private:
  Guarded<CommitBuffers> commit_{std::make_unique<CommitBuffers>(files, run.whole_sync)};
  Sequence first_sequence_ = 0;
  std::atomic<Sequence> next_sequence_{0};
};

// The name of the accounting epoch of an index that was created in this run.
std::string era_of_run(std::uint32_t run);

struct OpenedStorage {
  std::unique_ptr<Storage> storage;
  std::unique_ptr<Catalog> catalog;
  LoadedManifest saved;
  std::uint64_t unread_starts = 0;  // consecutive starts that could not read the journal (R81)
  bool replaces_another = false;    // this spool is new, and another was in its place
};
// Locks the directory, saves the manifest of a new run, and opens the rest. The journal is not read yet.
Result<OpenedStorage> open_storage(FileSystem& fs, FileSystem* state, const Clock& clock, const SpoolOptions& options,
                                   const SecretKey& key);

struct LockedManifest {
  std::unique_ptr<File> lock_file;
  LoadedManifest loaded;
  Keyring keyring;
  SpareManifest spare;
};
// Locks an existing spool and opens only its manifest. `not_found` if there is no spool.
Result<LockedManifest> lock_manifest(FileSystem& fs, FileSystem* state, const SecretKey& key);

// A full disk must not keep the box from draining: this is what the reserve is for.
Result<void> with_the_reserve(FileSystem& fs, const std::function<Result<void>()>& work);

}  // namespace holdfast
