// The memory of DistinctTimes: a hash table that forgets its older half when it is full, and tells which entries have
// changed. It takes at most 3.5 MiB. Threads: one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace holdfast {

// appliance/intake/state/FILES.md says what the numbers mean for each type of entry.
struct TimeEntry {
  std::uint64_t key = 0;  // a digest; never 0
  std::uint64_t owner = 0;
  std::uint32_t digits = 0, extra = 0;
};

class TimeTable {
 public:
  static constexpr std::size_t kLeastRemembered = 49'152;  // of the entries that were put last

  std::optional<TimeEntry> find(std::uint64_t key) const;
  void put(const TimeEntry& entry);

  // The older ones come first. A key may occur twice, and its later entry counts.
  std::vector<TimeEntry> entries() const;
  bool has_changes() const { return !changed_.empty(); }
  // The entries that were put since forget_changes(). Nothing if they are too many to list.
  std::optional<std::vector<TimeEntry>> changes() const;
  void forget_changes() { changed_.clear(); }

 private:
  std::vector<TimeEntry> newer_, older_;  // open addressing; each size is 0 or a power of two
  std::size_t newer_count_ = 0;
  std::vector<std::uint64_t> changed_;
};

}  // namespace holdfast
