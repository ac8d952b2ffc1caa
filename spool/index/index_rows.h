// The tables of the index and what is done to their rows. Each change keeps the tally true, which is written with the
// rows it counts. Inside the caller's transaction; a rolled back one leaves the caller's tally to be thrown away.
// Frames have a row each. Members of packs are in a MemberTable; a sequence is never in both.
// Threads: as Index.
#pragma once

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "spool/index/index.h"
#include "spool/index/member_table.h"
#include "spool/index/pack_counts.h"
#include "spool/sqlite/database.h"

namespace holdfast {

class IndexRows {
 public:
  static Result<void> make_tables(Database& database);
  static Result<std::unique_ptr<IndexRows>> open(Database& database);

  Result<void> apply(const IndexChange& change, Tally& tally);
  Result<Tally> read_tally();
  Result<void> write_tally(const Tally& before, const Tally& tally);

  Result<std::vector<DueRow>> due(TargetNumber target, Priority priority, Sequence after, std::size_t limit);
  Result<std::vector<IndexedRecord>> list(Sequence after, std::size_t limit, const Tally& tally,
                                          std::vector<IndexedRecord> reused);
  Result<std::vector<IndexedRecord>> list_frames(Sequence after, Sequence last, std::size_t limit, const Tally& tally);
  Result<std::vector<QuarantinedRecord>> list_quarantine(Sequence after, std::size_t limit);
  Result<bool> is_tombstone(Sequence sequence);
  Result<std::vector<std::pair<Sequence, RecordId>>> tombstones_to_unlink(Sequence after, std::size_t limit);
  Result<Sequence> highest_sequence();
  Result<std::optional<std::int64_t>> oldest_waiting(TargetNumber target);
  MemberTable& members() { return members_; }

 private:
  explicit IndexRows(Database& database) : database_(database), members_(database) {}
  Result<void> prepare_changes();
  Result<void> prepare_questions();

  Result<void> file_all(const std::vector<IndexedRecord>& records, Tally& tally);
  Result<void> settle_all(const IndexChange& change, Tally& tally);
  Result<void> mark_all_unlinked(const IndexChange& change);
  Result<Sequence> remove_frame(Sequence sequence, Tally& tally);
  Result<bool> is_frame_tombstone(Sequence sequence);
  Result<void> file(const IndexedRecord& record, Tally& tally);
  Result<void> settle(TargetNumber target, Sequence sequence, Tally& tally);
  Result<void> leave(Sequence sequence, Tally& tally);
  Result<void> leave_together(Sequence first, Sequence last, Tally& tally);
  Result<void> remove_waiting_run(WaitingCount& count, Priority priority, Sequence first, Sequence last,
                                  const WaitingCount& all);
  Result<void> mark_unlinked(Sequence first, Sequence last, Sequence kept_from);
  Result<void> set_aside(const QuarantinedRecord& record, Tally& tally);
  Result<void> drop_quarantined(const RecordId& id, Sequence sequence, Tally& tally);

  Result<std::optional<IndexedRecord>> find(Sequence sequence);  // without what it waits for
  Result<void> read_waiting(TargetNumber target, Priority priority, std::vector<IndexedRecord>& records);
  Result<void> add_waiting(TargetNumber target, const IndexedRecord& record, Tally& tally);
  Result<void> remove_waiting(TargetNumber target, const IndexedRecord& record, Tally& tally);
  Result<void> remove_record(const IndexedRecord& record, Tally& tally);
  Result<void> subtract(std::uint64_t& from, std::uint64_t count);

  Database& database_;
  MemberTable members_;
  Statement next_frame_, insert_record_, list_records_, measure_records_, delete_records_;
  Statement insert_waiting_, delete_waiting_, list_waiting_, due_, first_waiting_;
  Statement count_waiting_, measure_waiting_, entomb_records_, delete_linked_;
  Statement insert_tombstone_, find_tombstone_, delete_tombstone_, mark_unlinked_, forget_tombstones_, to_unlink_;
  Statement insert_quarantined_, find_quarantined_, delete_quarantined_, list_quarantined_;
  Statement write_state_, write_count_, delete_count_, write_without_;
  PackCounts packs_;            // of the change being applied
  Sequence tombstone_top_ = 0;  // no tombstone lies above it
};

}  // namespace holdfast
