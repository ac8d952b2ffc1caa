// The index's table of packs of chunks, with one row for each pack. Until open() it answers as an empty table.
// Changes are made in the caller's transaction. Threads: as Index.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "spool/index/index.h"

namespace holdfast {

// What could only be found by reading every row.
struct Tally {
  Totals totals;
  std::uint64_t retired_base = 0;
  Nanoseconds running_time{0};
  std::uint64_t records = 0;
  std::uint64_t file_bytes = 0;
  std::uint64_t quarantined = 0;
  std::uint64_t quarantine_bytes = 0;
  std::vector<WaitingCount> waiting;  // by target, none of them 0
  // Not stored: counted from the rows when the index is opened. No count is 0.
  std::map<Reason, std::uint64_t> quarantined_by_reason{};
  PackTotals packs{};  // not stored either
};

// Adds the target if it is missing.
inline WaitingCount& count_of(Tally& tally, TargetNumber target) {
  const auto before = [](const WaitingCount& count, TargetNumber wanted) { return count.target < wanted; };
  const auto at = std::lower_bound(tally.waiting.begin(), tally.waiting.end(), target, before);
  if (at != tally.waiting.end() && at->target == target) return *at;
  return *tally.waiting.insert(at, WaitingCount{target, 0, 0});
}

struct PackRow : IndexedPack {
  std::uint64_t live_size = 0;  // the sum of the live members' sizes
  // The greatest values of `live` and `live_size` so far, less the members that were withdrawn.
  std::uint64_t peak_live = 0, peak_size = 0;

  void add_live(const IndexedRecord& member);
  // False: the row has no such member.
  bool remove_live(std::uint64_t size, bool withdrawn);

  bool is_partly_removed() const { return live > 0 && live < members; }
  // A member that never had its row here is a copy of a record elsewhere, and must not return either.
  bool has_withdrawn_member() const { return peak_live < members; }
};

class PackTable {
 public:
  explicit PackTable(Database& database) : database_(database) {}

  Result<void> create();
  Result<void> open();
  Result<PackTotals> count();  // reads every row

  // The row to be changed, which is blank for an unknown pack. Valid until discard().
  Result<PackRow*> edit(const PackKey& key);
  Result<void> withdraw_removed_members();  // of all packs
  Result<void> write(Tally& tally);
  void discard() { edits_.clear(); }
  // After write(). Passes over a pack that has a live member.
  Result<void> remove(const PackKey& key, Tally& tally);

  Result<std::optional<PackRow>> find(const PackKey& key);
  Result<std::vector<IndexedPack>> in_directory(Sequence directory);
  Result<std::optional<Sequence>> next_directory(Sequence from);
  // The totals tell it where to stop reading.
  Result<std::vector<IndexedPack>> to_rewrite(const PackTotals& totals, const RewriteCriteria& criteria,
                                              std::size_t limit);

 private:
  struct Edit {
    std::optional<PackRow> stored;
    PackRow row;
  };

  Result<void> scan(Sequence from_directory, const std::function<bool(const PackRow&)>& go_on);

  Database& database_;
  bool is_open_ = false;
  Statement find_, scan_, partly_removed_, store_, delete_;
  std::map<PackKey, Edit> edits_;
};

}  // namespace holdfast
