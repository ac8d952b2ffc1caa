#include "forwarder/reading/time_table.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace holdfast {
namespace {

constexpr std::size_t kFirstTimeSlots = 64, kMostListedTimeChanges = 65'536;

// The key's slot, or else the empty one that it would get.
std::size_t time_slot_of(const std::vector<TimeEntry>& slots, std::uint64_t key) {
  const std::size_t mask = slots.size() - 1;
  auto at = static_cast<std::size_t>((key >> 1U) & mask);
  while (slots[at].key != 0 && slots[at].key != key) at = (at + 1) & mask;
  return at;
}

}  // namespace

std::optional<TimeEntry> TimeTable::find(std::uint64_t key) const {
  for (const std::vector<TimeEntry>* slots : {&newer_, &older_}) {
    if (slots->empty()) continue;
    if (const TimeEntry& entry = (*slots)[time_slot_of(*slots, key)]; entry.key != 0) return entry;
  }
  return std::nullopt;
}

void TimeTable::put(const TimeEntry& entry) {
  if (newer_count_ == kLeastRemembered) {
    older_.swap(newer_);
    newer_.assign(older_.size(), {});
    newer_count_ = 0;
  } else if (4 * newer_count_ >= 3 * newer_.size()) {
    const std::size_t slots = std::max(2 * newer_.size(), kFirstTimeSlots);
    for (const TimeEntry& moved : std::exchange(newer_, std::vector<TimeEntry>(slots))) {
      if (moved.key != 0) newer_[time_slot_of(newer_, moved.key)] = moved;
    }
  }
  if (std::exchange(newer_[time_slot_of(newer_, entry.key)], entry).key == 0) ++newer_count_;
  if (changed_.size() < kMostListedTimeChanges) changed_.push_back(entry.key);
}

std::vector<TimeEntry> TimeTable::entries() const {
  std::vector<TimeEntry> all;
  for (const std::vector<TimeEntry>* slots : {&older_, &newer_}) {
    const auto begin = std::ssize(all);
    std::ranges::copy_if(*slots, std::back_inserter(all), [](const TimeEntry& entry) { return entry.key != 0; });
    // In the order of their slots, they would form long clusters in a table that is still small.
    std::ranges::sort(all.begin() + begin, all.end(), {}, &TimeEntry::key);
  }
  return all;
}

std::optional<std::vector<TimeEntry>> TimeTable::changes() const {
  if (changed_.size() == kMostListedTimeChanges) return std::nullopt;
  std::vector<std::uint64_t> keys = changed_;
  std::ranges::sort(keys);
  keys.erase(std::ranges::unique(keys).begin(), keys.end());
  std::vector<TimeEntry> found;
  for (const std::uint64_t key : keys) {
    if (const std::optional<TimeEntry> entry = find(key)) found.push_back(*entry);
  }
  return found;
}

}  // namespace holdfast
