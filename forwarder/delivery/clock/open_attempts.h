// Counts the open attempts of records, by target and position (Mark::position). Records are sent in order, so 64
// adjacent positions share one entry. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <utility>

#include "spool/record/types.h"

namespace holdfast {

class OpenAttempts {
 public:
  void begin(TargetNumber target, std::uint64_t position) {
    Group& group = groups_[{target, position / kGroupSize}];
    if (group.attempts[position % kGroupSize]++ == 0) ++group.records;
  }

  enum class Which : std::uint8_t { one, all };
  // Returns whether the record had an open attempt, and now has none.
  bool end(TargetNumber target, std::uint64_t position, Which which) {
    const auto group = groups_.find({target, position / kGroupSize});
    if (group == groups_.end()) return false;
    std::uint16_t& attempts = group->second.attempts[position % kGroupSize];
    if (attempts == 0 || (which == Which::one && --attempts > 0)) return false;
    attempts = 0;
    if (--group->second.records == 0) groups_.erase(group);
    return true;
  }

  // Calls visit(target, position) for each record with an open attempt, in ascending order.
  template <typename Visit>
  void for_each(Visit visit) const {
    for (const auto& [key, group] : groups_) {
      for (std::size_t at = 0; at < kGroupSize; ++at) {
        if (group.attempts[at] > 0) visit(key.first, (key.second * kGroupSize) + at);
      }
    }
  }

 private:
  static constexpr std::size_t kGroupSize = 64;
  struct Group {
    std::array<std::uint16_t, kGroupSize> attempts{};  // more than one only by link and by stick at once
    std::size_t records = 0;                           // that have any
  };

  std::map<std::pair<TargetNumber, std::uint64_t>, Group> groups_;
};

}  // namespace holdfast
