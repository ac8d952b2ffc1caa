// What the spool knows about its records: the index on disk and the state in memory, each behind its own lock.
// Threads: any. The index is locked before the state, and only recovery holds the state across a disk access.
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <tuple>

#include "spool/base/fair_mutex.h"
#include "spool/base/guarded.h"
#include "spool/engine/state/chunk_cache.h"
#include "spool/engine/state/due_cache.h"
#include "spool/engine/state/lag.h"
#include "spool/engine/state/pressure_gauge.h"
#include "spool/engine/state/told_floors.h"
#include "spool/engine/state/unwritten.h"

namespace holdfast {

inline constexpr std::size_t kPage = 1024;  // rows of one change, or one look: bounds how long the index is busy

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
