// A set of sequences in bounded memory. Unlike RangeSet, it forgets members instead of gaining false ones. Pure.
#pragma once

#include <algorithm>
#include <iterator>
#include <vector>

#include "spool/due.h"

namespace holdfast {

class SequenceRanges {
 public:
  bool empty() const { return ranges_.empty(); }
  std::uint64_t size() const {
    std::uint64_t members = 0;
    for (const Range& range : ranges_) members += range.end - range.first;
    return members;
  }
  bool contains(Sequence sequence) const {
    const auto range = std::ranges::upper_bound(ranges_, sequence, {}, &Range::end);
    return range != ranges_.end() && range->first <= sequence;
  }
  void insert(Sequence sequence) {
    auto range = std::ranges::lower_bound(ranges_, sequence, {}, &Range::end);
    if (range == ranges_.end() || range->first > sequence + 1) range = ranges_.insert(range, {sequence, sequence});
    *range = {std::min(range->first, sequence), std::max(range->end, sequence + 1)};
    if (const auto next = std::next(range); next != ranges_.end() && next->first == range->end) {
      range->end = next->end;
      ranges_.erase(next);
    }
    if (ranges_.size() > kMostRanges) ranges_.erase(ranges_.begin() + kMostRanges / 2);
  }

 private:
  struct Range {
    Sequence first = 0, end = 0;
  };
  // 64 KiB. The middle is forgotten first: tests use the oldest records, and reading usually returns to recent ones.
  static constexpr std::size_t kMostRanges = 4096;

  std::vector<Range> ranges_;  // in order, with gaps between them
};

}  // namespace holdfast
