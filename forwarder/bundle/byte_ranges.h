// Sets of offsets into a record's content. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

namespace holdfast {

struct ByteRange {
  std::uint64_t first = 0, end = 0;

  std::uint64_t size() const { return end - first; }
  bool operator==(const ByteRange&) const = default;
};

// In order, not empty, and with gaps between them.
using ByteRanges = std::vector<ByteRange>;

inline std::uint64_t total_size(const ByteRanges& ranges) {
  std::uint64_t total = 0;
  for (const ByteRange& range : ranges) total += range.size();
  return total;
}

inline void remove_range(ByteRanges& ranges, ByteRange removed) {
  if (removed.size() == 0) return;
  ByteRanges kept;
  for (const ByteRange& range : ranges) {
    if (range.first < removed.first) kept.push_back({range.first, std::min(range.end, removed.first)});
    if (range.end > removed.end) kept.push_back({std::max(range.first, removed.end), range.end});
  }
  ranges = std::move(kept);
}

// What `ranges`, which may overlap and be in any order, leave of the first `size` bytes.
inline ByteRanges gaps_between(std::vector<ByteRange> ranges, std::uint64_t size) {
  std::ranges::sort(ranges, {}, &ByteRange::first);
  ByteRanges gaps;
  std::uint64_t covered = 0;
  for (const ByteRange& range : ranges) {
    if (range.first >= size) break;
    if (range.first > covered) gaps.push_back({covered, range.first});
    covered = std::max(covered, range.end);
  }
  if (covered < size) gaps.push_back({covered, size});
  return gaps;
}

}  // namespace holdfast
