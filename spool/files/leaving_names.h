// Names of what has left: record files whose tombstones are on the medium, and quarantine files. They are removed in
// steps; what cannot go now goes later, and what a life does not come to is the next one's.
//
// A name that comes back after a power cut meets its tombstone, which goes only after a sync has covered the unlink
// (R26). Threads: one at a time; files() and bytes(): any. Errors: `io`, and nothing else.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "spool/base/clock.h"
#include "spool/base/crew.h"
#include "spool/files/dead_names.h"
#include "spool/files/file_lot.h"

namespace holdfast {

inline constexpr std::size_t kUnlinksAtOnce = 256;  // between two looks at what else is to be done
inline constexpr std::size_t kUnlinksBeforeSync = 4096;
inline constexpr std::size_t kUnlinkBacklog = 131072;  // above, targets wait for names to go
// While records leave fast so many may wait, and hold as many bytes.
inline constexpr std::size_t kNamesMayWait = 98304;
inline constexpr std::uint64_t kNamesMayHold = 128u << 20;
// Each unlink dirties a random block of its directory, so the names of packed records go in batches: when this many
// wait, or the oldest has waited this long (R194). A lone record's name frees its file, and does not wait.
inline constexpr std::size_t kUnlinkBatch = 4096;
inline constexpr Nanoseconds kUnlinkDelay = std::chrono::minutes(10);

enum class Unlink : std::uint8_t { lone_records, all };

// A file whose record has left.
struct LeavingFile {
  RecordId id;
  Sequence sequence = 0;
  std::uint64_t bytes = 0;  // on the medium, and in no row any more; 0: not counted
  PackPosition packed{};
};

// The index stops counting a pack with its last row, so a packed record counts its share until its name is gone.
inline LeavingFile leaving_file(const IndexedRecord& row) {
  if (row.packed.is_member()) return {row.id, row.sequence, 0, row.packed};
  return {row.id, row.sequence, row.packed.is_packed() ? row.size : allocated(row.size), row.packed};
}

class LeavingNames {
 public:
  // As Index::tombstones_to_unlink. remove_some() and remove_waiting() call it.
  using Tombstones = std::function<Result<std::vector<std::pair<Sequence, RecordId>>>(Sequence, std::size_t)>;

  // `pack_bytes`: of packs without a live member.
  LeavingNames(RecordFiles& files, FileLot& lot, Crew& removers, Tombstones tombstones,
               const std::atomic<std::uint64_t>& pack_bytes)
      : files_(files), lot_(lot), removers_(removers), tombstones_(std::move(tombstones)), pack_bytes_(pack_bytes) {}

  // To be called before records lose their rows by delivery (R270).
  std::function<Result<void>(std::span<const LeavingFile>)> before_delivery;

  Result<void> remove(std::span<const LeavingFile> left);
  void remove_later(const std::vector<LeavingFile>& left);
  // Whether records leave faster than a step can remove names, and few enough wait. To be asked every round.
  bool may_wait(Nanoseconds now);
  // Whether the names of packed records go now. A batch that has begun is finished. To be asked every round.
  bool batch_is_due(Nanoseconds now, bool urgent);
  // A step of what waits. True: there is more, and what was tried could go.
  Result<bool> remove_some(Unlink which);
  // Of an identity that is in custody again. True: it waited, and could go.
  Result<bool> remove_waiting(const RecordId& id);

  bool many_come() const { return many_come_; }  // as of the last may_wait()
  // Members of packs are only counted here. PackCheck removes their names.
  DeadNames members;

  using Quarantined = std::pair<RecordId, Sequence>;
  Result<void> remove_quarantined(const std::vector<Quarantined>& left);
  Result<void> remove_waiting_quarantined() { return remove_quarantined(std::exchange(waiting_quarantined_, {})); }
  std::size_t waiting_quarantined() const { return waiting_quarantined_.size(); }

  // Removed, and no sync has covered it yet.
  const std::vector<Sequence>& unsynced() const { return unsynced_; }
  // A sync rewrites most blocks of each directory, which is most of a packed record's cost: it counts a quarter.
  bool sync_is_due() const { return unsynced_.size() - unsynced_packed_ * 3 / 4 >= kUnlinksBeforeSync; }
  void synced() {
    unsynced_.clear();
    unsynced_packed_ = 0;
  }

  // That have left the index and not the disk.
  std::uint64_t files() const { return counted_files_; }  // without members
  std::uint64_t bytes() const {
    const std::uint64_t packs = pack_bytes_;
    return counted_bytes_ + packs - std::min(packs, members.freed_bytes());
  }

 private:
  // Adjacent records of one pack. Their ids would take megabytes during a drain, so they are read from the tombstones.
  struct PackedRun {
    Sequence first = 0;
    std::uint32_t count = 0, bytes = 0;
    PackPosition packed;  // of the first
  };

  // Turns the oldest runs into about so many names. False: the index cannot be read now.
  Result<bool> take_runs(std::size_t names, std::vector<LeavingFile>& into);

  RecordFiles& files_;
  FileLot& lot_;
  Crew& removers_;
  const Tombstones tombstones_;
  const std::atomic<std::uint64_t>& pack_bytes_;
  std::deque<LeavingFile> waiting_;
  std::deque<PackedRun> runs_;
  std::size_t in_runs_ = 0;  // names
  std::optional<Nanoseconds> batch_due_at_;  // only while there are runs
  std::size_t came_ = 0;  // since the last look at how fast they come
  Nanoseconds looked_{0};
  bool many_come_ = false;
  std::vector<Quarantined> waiting_quarantined_;
  std::vector<Sequence> unsynced_;
  std::size_t unsynced_packed_ = 0;
  std::atomic<std::uint64_t> counted_files_{0}, counted_bytes_{0};
};

}  // namespace holdfast
