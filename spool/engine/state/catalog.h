// What the spool knows about its records: the index on disk and the state in memory, each behind its own lock.
// Threads: any. The index is locked before the state, and only recovery holds the state across a disk access.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

#include "spool/base/fair_mutex.h"
#include "spool/base/guarded.h"
#include "spool/engine/state/lag.h"
#include "spool/engine/state/pressure_gauge.h"
#include "spool/engine/state/told_floors.h"
#include "spool/engine/state/unwritten.h"
#include "spool/files/pack_files.h"
#include "spool/index/index.h"
#include "spool/pack/chunk_records.h"

namespace holdfast {

inline constexpr std::size_t kPage = 1024;  // rows of one change, or one look: bounds how long the index is busy

// Index rows that were read ahead for each target and priority. With them, a drain continues while the index is locked
// for a sync or a checkpoint. The cache returns only what the index would return (R102).
// Threads: the spool holds its state lock. For store() and invalidate() it holds the index lock too.
class DueCache {
 public:
  // About 25 ms of a fast drain, and 128 KiB.
  static constexpr std::size_t kReadAhead = 2048;

  // The result of Index::due for the same arguments, if it is known. Valid until the next change of the cache.
  std::optional<std::span<const DueRow>> find(TargetNumber target, Priority priority, Sequence after,
                                              std::size_t limit) const;
  // `rows` is the result of Index::due for the same arguments.
  void store(TargetNumber target, Priority priority, Sequence after, std::size_t limit, std::vector<DueRow> rows);
  // Call for every change that the index has applied.
  void invalidate(const IndexChange& change);

 private:
  struct Range {
    Sequence after = 0;  // the rows above this sequence are current
    std::vector<DueRow> rows;
    bool complete = false;  // the index has no further rows

    bool covers(Sequence sequence) const;  // a row of this sequence would be in it
    bool holds(Sequence sequence) const;
    void drop_through(Sequence sequence);
  };

  std::map<std::pair<TargetNumber, Priority>, Range> ranges_;
};

using ChunkKey = std::pair<std::uint64_t, std::uint32_t>;  // the pack's id and the chunk's offset

inline ChunkKey chunk_key(const PackPosition& position) {
  return {position.pack_id, position.offset};
}

class OpenChunk {
 public:
  OpenChunk(std::uint64_t pack_id, std::shared_ptr<const DecodedChunk> decoded);

  // Of each member. The first call computes them, because only a search by id needs them all.
  const std::vector<RecordId>& ids(const Namer& namer) const;
  bool has_member(const RecordId& id, const Namer& namer) const;

  const ChunkKey key;
  const std::shared_ptr<const DecodedChunk> records;

 private:
  mutable std::once_flag has_ids_;
  mutable std::vector<RecordId> ids_;
};
using SharedChunk = std::shared_ptr<const OpenChunk>;

// What is kept of chunks that were decrypted. A pack never changes and its id is never reused, so no entry can become
// wrong. Threads: any.
//
// The chunk at which one reader stands. It holds several only while their sequences interleave, as those of different
// routes and priorities do.
class ChunkCache {
 public:
  SharedChunk find(const ChunkKey& key) const;
  SharedChunk find(std::uint64_t pack_id, const RecordId& member, const Namer& namer) const;
  void add(const SharedChunk& chunk);
  void clear();

 private:
  mutable std::mutex mutex_;
  std::vector<SharedChunk> chunks_;  // in the order added
};

struct MemoryState {
  MemoryState(const Clock& clock_in, SpoolOptions options_in, Manifest saved)
      : clock(clock_in), options(std::move(options_in)), manifest(std::move(saved)) {
    custody.set_packing(options.pack);
  }

  const Clock& clock;
  const SpoolOptions options;
  Manifest manifest;  // a copy of the last one saved, for its target and route tables
  JournalCustody custody{manifest, clock};
  Unwritten unwritten{custody, clock};
  DueCache due_cache;
  std::map<TargetNumber, ChunkCache> chunk_caches;  // never erased, and used without the lock
  Lag lag{manifest, options.optional_targets};
  PressureGauge gauge{options.limits};
  bool quarantine_lacks_space = false;  // see SpoolStatus
  VerdictCounts verdicts;
  std::map<std::tuple<DropCause, RouteNumber, Priority>, DroppedRecords> dropped;  // since Spool::take_dropped()
  std::uint64_t ignored_names = 0, bad_done_frames = 0, journal_disk_bytes = 0;
  std::deque<std::pair<Nanoseconds, Nanoseconds>> slow_syncs;         // when, how long; of the last minute
  std::map<TargetNumber, std::optional<FrameHeader>> oldest_headers;  // so that status() rarely reads the disk
  ToldFloors told_floors{options.source_streams};
  std::function<void()> wake;
  bool rebuilt_without_inventory = false;  // so missing files may have gone unnoticed (R246)
  std::uint64_t reroute_disk_bytes = 0, inventory_disk_bytes = 0;
  std::size_t unsettled_segments = 0;  // how many of the oldest were in use when settlements found no journal space
  Memo memo;
  KeptStatus kept;
};

// Fair, because maintenance takes the lock many times in a row and would make a reader wait for all of them.
using IndexLock = Guarded<Index, FairMutex>::Locked;
using StateLock = Guarded<MemoryState>::Locked;

class Catalog {
 public:
  Catalog(std::unique_ptr<Index> index, std::unique_ptr<MemoryState> state, Nanoseconds life_began)
      : clock_(state->clock),
        running_offset_(index->running_time() - life_began),
        leaving_pack_bytes_(index->pack_totals().leaving_bytes),
        index_(std::move(index)),
        state_(std::move(state)) {}

  IndexLock lock_index() { return index_.lock(); }
  StateLock lock_state() { return state_.lock(); }

  // The next five take the locks themselves, so the caller must hold neither.
  // `in_memory`: what is true from then on, seen together with the change.
  Result<void> apply(IndexChange& change, Durability durability,
                     const std::function<void(const StateLock&)>& in_memory = {});
  Result<void> save_memo(Durability durability);                                            // unless the index has it
  Result<void> where_room_may_be(RoomFor what, const std::function<Result<void>()>& work);  // R75
  void call_sent_back();  // no lock held: whoever waits learns that readers were sent back, or of removals
  void notify();          // no lock held: that something became due

  // Visits the rows of one of the index's lists with sequences in (after, end). The index is locked for one page at a
  // time, and not during `visit`.
  template <typename List, typename Visit>
  Result<void> each_listed(List list, Sequence after, Sequence end, Visit visit) {
    for (;;) {
      const auto page = (lock_index().operator->()->*list)(after, kPage);
      if (!page) return page.error();
      for (const auto& row : *page) {
        after = sequence_of(row);
        if (after >= end) return {};
        visit(row);
      }
      if (page->size() < kPage) return {};
    }
  }

  Nanoseconds running_time() const { return running_offset_ + clock_.monotonic(); }  // of all runs together
  // Until the index has been reconciled with the files, a record may be in a file that has no row (R46).
  bool reconciled() const { return reconciled_; }
  void mark_reconciled() { reconciled_ = true; }
  // The index was lost, in this run or an interrupted one. Until it is reconciled, any record may lack its row.
  bool rebuilding() const { return lost_index_ && !reconciled_; }
  void note_lost_index() { lost_index_ = true; }
  // See Spool::removals(). apply() notes expired and discarded records by itself.
  void note_removal() { ++removals_; }
  std::uint64_t removals() const { return removals_; }
  std::uint64_t removed_rows() const { return removed_rows_; }  // in this run, for whatever reason
  std::uint64_t changes() const { return changes_; }            // that the index has applied in this run

  const std::atomic<std::uint64_t>& leaving_pack_bytes() const { return leaving_pack_bytes_; }  // see PackTotals

 private:
  static Sequence sequence_of(const auto& row) { return row.sequence; }
  static Sequence sequence_of(const std::pair<Sequence, RecordId>& tombstone) { return tombstone.first; }

  const Clock& clock_;
  const Nanoseconds running_offset_;
  std::atomic<std::uint64_t> leaving_pack_bytes_;
  Guarded<Index, FairMutex> index_;
  Guarded<MemoryState> state_;
  std::atomic<bool> reconciled_{false}, lost_index_{false};
  std::atomic<std::uint64_t> removals_{0}, removals_announced_{0}, removed_rows_{0}, changes_{0};
};

// How many delivered records this optional target did not get.
std::uint64_t left_without(const IndexLock& index, const StateLock& state, TargetNumber target);

}  // namespace holdfast
