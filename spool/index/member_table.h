// The index's tables of pack members. Until create() they do not exist, and answer as if they were empty (R234).
//
// A row holds up to 64 members that are neighbours by sequence, whatever their packs. Its key is at or above its last
// sequence, and below the first of the next row, so one lookup finds a member even if routes and priorities interleave.
// A second table lists the rows that have a member in a given state, or one that waits for a given target and priority.
// No query therefore has to pass over the backlog of another target.
//
// Threads: as Index.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "spool/index/member_row.h"
#include "spool/index/pack_table.h"

namespace holdfast {

class MemberTable {
 public:
  explicit MemberTable(Database& database) : database_(database), packs_(database) {}

  Result<void> open();    // writes nothing
  Result<void> create();  // in a transaction of its own
  bool exists() const { return exists_; }
  PackTable& packs() { return packs_; }

  // A change is made in memory after begin(). finish() writes it in the caller's transaction.
  void begin(Nanoseconds running_time);
  // Replaces the member of that sequence. If the record is no member, that only removes it.
  Result<void> file(const IndexedRecord& record, Tally& tally);
  // False: no member has that sequence.
  Result<bool> settle(TargetNumber target, Sequence sequence, Tally& tally);
  Result<bool> leave(Sequence sequence, bool withdrawn, Tally& tally);
  Result<void> set_names(const PackKey& key, const ShortNames& names);
  Result<void> finish(Sequence forget_below, Tally& tally);

  // As in Index.
  Result<std::optional<IndexedRecord>> find(Sequence sequence);
  Result<bool> is_tombstone(Sequence sequence);
  Result<std::vector<DueRow>> due(TargetNumber target, Priority priority, Sequence after, std::size_t limit);
  Result<std::vector<IndexedRecord>> list(Sequence after, std::size_t limit, std::vector<IndexedRecord> reused);
  Result<std::vector<IndexedRecord>> members_where(Sequence directory, const Index::MemberFilter& filter);
  Result<std::vector<IndexedRecord>> live_members(const PackKey& pack);
  Result<Sequence> highest_sequence();

 private:
  using Lists = std::set<std::uint64_t>;
  // A row in memory. Every sequence from `from` to `key` belongs into it.
  struct Loaded {
    Sequence from = 0, key = 0;
    MemberRow row{};
    Lists stored_lists{};  // only for an edit
    bool changed = false;
  };
  struct Query {
    std::uint64_t list = 0;
    Sequence after = 0, last = UINT64_MAX;
    std::size_t limit = SIZE_MAX;
  };

  Result<Loaded> load(Sequence sequence);
  Result<MemberRow*> read(Sequence sequence);
  Result<Loaded*> edit(Sequence sequence);
  template <typename Change>
  Result<bool> change_member(Sequence sequence, Change change);
  Result<void> end_wait(TargetNumber target, std::uint64_t size, Tally& tally);
  Result<void> end_custody(const MemberRow::Member& member, const MemberRow::Group& group, bool withdrawn,
                           Tally& tally);
  Result<void> write_edits(Sequence forget_below);
  Result<void> write(const Loaded& loaded);
  Result<void> store(Sequence key, const MemberRow& row, const Lists& stored_lists);
  template <typename Answer, typename Wanted>
  Result<std::vector<Answer>> select(const Query& query, Wanted wanted, std::vector<Answer> answers = {});

  Database& database_;
  PackTable packs_;
  bool exists_ = false;
  Statement load_, store_, delete_, select_, listed_, enlist_, delist_;
  std::optional<Loaded> last_read_;
  std::map<Sequence, Loaded> edits_;  // by key
  MemberRow::Group scratch_;          // saves an allocation for each member
  Nanoseconds running_time_{0};
};

}  // namespace holdfast
