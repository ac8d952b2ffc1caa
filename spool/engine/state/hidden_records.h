// A set of (sequence, target) pairs. A drain settles adjacent sequences, so 64 of them share one entry. Pure.
#pragma once

#include <bitset>
#include <cstdint>
#include <iterator>
#include <map>
#include <utility>

#include "spool/record/types.h"

namespace holdfast {

class HiddenRecords {
 public:
  using Member = std::pair<Sequence, TargetNumber>;

  bool contains(Member member) const {
    const auto group = groups_.find(group_of(member));
    return group != groups_.end() && (group->second & mask_of(member.first)) != 0;
  }
  void insert(Member member) { groups_[group_of(member)] |= mask_of(member.first); }
  void erase(Member member) {
    if (const auto group = groups_.find(group_of(member)); group != groups_.end()) clear_bit(group, member.first);
  }
  void erase_for_all_targets(Sequence sequence) {
    auto group = groups_.lower_bound(group_of({sequence, TargetNumber{}}));
    while (group != groups_.end() && group->first.first == sequence / kGroupSize) group = clear_bit(group, sequence);
  }
  std::uint64_t count(TargetNumber target) const {
    std::uint64_t sum = 0;
    for (const auto& [group, mask] : groups_) sum += group.second == target ? std::bitset<kGroupSize>(mask).count() : 0;
    return sum;
  }

 private:
  using Groups = std::map<Member, std::uint64_t>;
  static constexpr Sequence kGroupSize = 64;

  static Member group_of(Member member) { return {member.first / kGroupSize, member.second}; }
  static std::uint64_t mask_of(Sequence sequence) { return std::uint64_t{1} << (sequence % kGroupSize); }
  // Returns the next group.
  Groups::iterator clear_bit(Groups::iterator group, Sequence sequence) {
    group->second &= ~mask_of(sequence);
    return group->second == 0 ? groups_.erase(group) : std::next(group);
  }

  Groups groups_;
};

}  // namespace holdfast
