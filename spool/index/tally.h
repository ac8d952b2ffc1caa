// The sums that the index keeps beside its rows.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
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

}  // namespace holdfast
