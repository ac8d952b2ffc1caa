// The index: which records lie in files, what is due where, what was counted. Rebuildable from the record files: losing
// it costs duplicates, never a record (I8).
//
// A change is a value, and one transaction. Reads see every applied change. What a power cut leaves is the state after
// some change, and after every durable one; database.h says what remains possible where the medium lied: an older
// state, or damage. Either costs duplicates: files and journal say what is in custody, the ledger only what was seen.
//
// `corrupt`, from any call: the index has been damaged. It has been renamed to index.bad at once (best effort: a power
// cut that undoes the rename leaves the damage to be found again), nothing works any more, this life ends, and the next
// makes a new one. `io` ends this life and sets nothing aside. `full`: nothing changed.
// Threads: one at a time; the spool holds the lock.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crypto/digest.h"
#include "spool/format/manifest.h"
#include "spool/index/balance_rows.h"
#include "spool/index/indexed_pack.h"
#include "spool/index/pack_position.h"
#include "spool/index/segment_rows.h"
#include "spool/ledger/ledger.h"
#include "spool/record/priority.h"
#include "spool/record/reason.h"
#include "spool/record/record_fate.h"
#include "spool/record/types.h"
#include "spool/sqlite/database.h"

namespace holdfast {

// A record in a file. The index does not store the id of a pack member, and returns all zeros for it.
struct IndexedRecord {
  Sequence sequence = 0;
  RecordId id;
  RouteNumber route{};
  Priority priority = 0;
  std::uint64_t size = 0;  // of its frame
  std::int64_t accepted_wall_ns = 0;
  std::vector<TargetNumber> waiting;  // targets that do not have it yet
  PackPosition packed{};
};

// Every sequence below `below` had been assigned at this running time.
struct AgeMark {
  Sequence below = 0;
  Nanoseconds running_time{0};
};

// Applied in the order of its fields; what it names and is not there is passed over.
struct IndexChange {
  // Replaces what was known under the same sequence, a tombstone included. A member that has an id counts as a name
  // of its pack, unless it was in that pack before.
  std::vector<IndexedRecord> filed{};
  bool found = false;  // what is filed was there already, and can leave only when it has its row
  std::vector<std::pair<TargetNumber, Sequence>> settled{};  // no longer waits for that target
  std::vector<Sequence> left{};                              // record and what it waits for are gone; a tombstone stays
  std::vector<Sequence> entombed{};  // the same for a sequence that never had a row: its tombstone has no id
  std::vector<Sequence> unlinked{};  // tombstones whose unlink is on the medium
  std::optional<Sequence> forget_tombstones_below{};  // of members, and those that `unlinked` has named
  std::vector<QuarantinedRecord> set_aside{};         // beside what the record tables say: `left` is said apart
  std::vector<std::pair<RecordId, Sequence>> quarantine_dropped{};
  Totals add{};  // added to the totals
  LedgerBatch remember{};
  std::optional<std::uint64_t> retired_base{};  // segments up to this base are applied and counted; never goes back
  Nanoseconds running_time{0};                  // now, for the ledger's age; never goes back
  std::optional<std::vector<AgeMark>> age_marks{};  // replaces the stored ones
  bool withdrawn = false;  // the members in `left` must not return from their packs after a rebuild (R244)
  bool withdraws_all = false;  // nor must any member that was removed before
  // The short names that lead to each pack now. A pack that is still unknown becomes known.
  std::vector<std::pair<PackKey, ShortNames>> pack_names{};
  std::vector<PackKey> packs_removed{};  // without a live member: the removal of all their names is durable
  DroppedBySite dropped_by_site{};       // added to the stored counts
  std::optional<Memo> memo{};            // replaces the stored one
  std::vector<Sequence> given_up{};      // of `filed`, sorted: a required target will never get them
  std::optional<SegmentBases> segments{};  // replaces the stored journal segments in use
  BaseRanges lost_segments{};              // added to the stored ones
};

struct DueRow {
  Sequence sequence = 0;
  RecordId id;
  std::uint64_t size = 0;  // of the frame
  PackPosition packed{};
};

struct WaitingCount {
  TargetNumber target{};
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;
};

// Fewer free pages are not worth a checkpoint. The index reuses them.
inline constexpr std::uint64_t kLeastReturnedBytes = std::uint64_t{256} << 10;

class Index {
 public:
  // Opens or makes `index.sqlite3`. One that is damaged, cut, another spool's or of another version is set aside as
  // index.bad with its WAL (replacing older ones), and a new one of that era is made: rebuilt() then says so.
  static Result<std::unique_ptr<Index>> open(FileSystem& fs, const std::array<std::uint8_t, 16>& spool_uuid,
                                             const std::string& era);
  ~Index();

  bool rebuilt() const;  // made anew in this life
  bool replaced_a_damaged_one() const;
  const std::string& era() const;
  const Totals& totals() const;
  std::uint64_t retired_base() const;
  Nanoseconds running_time() const;  // as of the last applied change
  const std::vector<AgeMark>& age_marks() const;
  const Memo& memo() const;
  const DroppedBySite& dropped_by_site() const;
  std::uint64_t records() const;     // rows of records in files
  std::uint64_t file_bytes() const;  // allocated by their files and packs: sizes rounded up to 4 KiB
  std::uint64_t quarantined() const;
  std::uint64_t quarantine_bytes() const;  // likewise
  std::uint64_t disk_bytes() const;        // of the index itself: WAL, reserve and one that was set aside included
  const std::map<Reason, std::uint64_t>& quarantined_by_reason() const;  // only reasons that occur
  // In the order of targets; those that nothing waits for are not named.
  const std::vector<WaitingCount>& waiting() const;

  // All of it or nothing. `full`: there is no room, and for a change that files nothing the reserve was given back and
  // there is still none; nothing changed.
  Result<void> apply(const IndexChange& change, Durability durability);
  bool reserve_spent() const;  // nothing may be taken in until there is room again
  void give_reserve();         // for who else has no room to go on
  // Makes the reserve when it is not there and there is room (not open(): starting is quick). Checkpoints when the WAL
  // is above 4 MiB (apply() does above 16 MiB). `full` hurts nobody: the WAL stays until there is room.
  Result<void> tidy(Nanoseconds now);
  // For a small spool: apply() checkpoints above `bytes`, and tidy() above half of that.
  Result<void> limit_wal(std::uint64_t bytes);
  // Removes index.bad, or else cuts a WAL that is larger than its limit. False: there was neither.
  Result<bool> remove_leftovers();
  // Gives some free pages back to the file system, if there are `least_bytes` of them. False: there are fewer, or it
  // is not possible now. An index from a release that could not do this is rewritten once, when it is small enough.
  Result<bool> return_free_pages(std::uint64_t least_bytes, Nanoseconds now);

  // Records in files that wait for the target, of one priority, above `after`, in order.
  Result<std::vector<DueRow>> due(TargetNumber target, Priority priority, Sequence after, std::size_t limit);
  Result<std::optional<IndexedRecord>> find(Sequence sequence);
  // The next records above `after`, in order. The result takes over the memory of `reused`, an earlier result.
  Result<std::vector<IndexedRecord>> list(Sequence after, std::size_t limit, std::vector<IndexedRecord> reused = {});
  // All those of one sequence come together, even above the limit.
  Result<std::vector<QuarantinedRecord>> list_quarantine(Sequence after, std::size_t limit);
  // Of a record that is not in the journal's custody.
  Result<RecordFate> fate_of(Sequence sequence);
  Sequence fates_unknown_until() const;  // the fates of records up to this one may have been forgotten
  Result<bool> is_tombstone(Sequence sequence);
  // The records from `first` to `last` that count as lost, sorted. Their tombstones prove no removal (R256).
  Result<std::vector<Sequence>> lost_between(Sequence first, Sequence last);
  Result<bool> is_removed(Sequence sequence);  // it has a tombstone, and was not lost
  Result<std::uint64_t> found_again();         // how many of Totals::lost have been adopted since
  // Tombstones whose file may still be there, lowest first. All zeros for an id: the record never had a row.
  // Without pack members, whose tombstones do not wait for an unlink.
  Result<std::vector<std::pair<Sequence, RecordId>>> tombstones_to_unlink(Sequence after, std::size_t limit);
  // Of all that is known here: records, quarantine, tombstones, age marks.
  Result<Sequence> highest_sequence();
  // When the oldest record that waits for the target was accepted, by the wall clock.
  Result<std::optional<std::int64_t>> oldest_waiting(TargetNumber target);

  Result<SegmentBases> segments();  // some may have been retired since
  Result<BaseRanges> lost_segments();

  // Packs of chunks. `directory` is a value of first_in_directory(). Records are returned in order.
  PackTotals pack_totals() const;
  // As list(), without members.
  Result<std::vector<IndexedRecord>> list_frames(Sequence after, std::size_t limit);
  // The directory's live members that pass the filter. It is called a few times per 64 members, under the index's lock.
  using MemberFilter = std::function<bool(RouteNumber, const std::vector<TargetNumber>& waiting)>;
  Result<std::vector<IndexedRecord>> members_where(Sequence directory, const MemberFilter& filter);
  Result<std::vector<IndexedRecord>> live_members(const PackKey& pack);
  // A pack is known from its first filed member until `packs_removed`.
  Result<std::optional<IndexedPack>> find_pack(const PackKey& pack);
  Result<std::vector<IndexedPack>> packs_in(Sequence directory);
  Result<std::optional<Sequence>> next_pack_directory(Sequence from);  // at or above `from`
  // Partly removed packs, oldest directory first. May read every pack's row.
  Result<std::vector<IndexedPack>> packs_to_rewrite(const RewriteCriteria& criteria, std::size_t limit);

  Ledger& ledger();
  Result<void> close();  // checkpoint; nothing may be called after it

 private:
  struct Parts;
  explicit Index(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace holdfast
