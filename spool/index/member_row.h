// One index row of pack members, and its bytes. Pure.
//
// The bytes are varints. First come the number of groups and the groups: the pack's id, the chunk's offset, route,
// priority, state, and the number of waiting targets with each target. The number of members follows. A member is a
// mask of the fields that differ from their prediction, and those differences, in this order:
//
//   sequence  the previous member's + 1       group, size, accepted  the previous member's
//   number    that of the group's previous member + 1
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "crypto/bytes.h"
#include "spool/record/types.h"

namespace holdfast {

inline constexpr std::size_t kMembersInRow = 64;

// The last two are tombstones. Only 0.4.0 wrote `named`.
enum class MemberState : std::uint8_t { live, named, removed };

struct MemberRow {
  // What neighbouring members usually share.
  struct Group {
    std::uint64_t pack_id = 0;
    std::uint32_t chunk = 0;
    MemberState state = MemberState::live;
    RouteNumber route{};
    Priority priority = 0;
    std::vector<TargetNumber> waiting{};  // ascending
    bool operator==(const Group&) const = default;
  };
  struct Member {
    Sequence sequence = 0;
    std::uint32_t group = 0;
    std::uint16_t number = 0;  // in its chunk
    std::uint64_t size = 0;
    std::int64_t accepted_wall_ns = 0;
    bool operator==(const Member&) const = default;
  };

  std::vector<Group> groups;
  std::vector<Member> members;  // by sequence

  // The index of an equal group, which is added if there is none.
  std::uint32_t intern(const Group& group);
  std::vector<Member>::iterator at_or_above(Sequence sequence);
  Member* find(Sequence sequence);  // or null
  // Some of the members, with only the groups that they use.
  MemberRow slice(std::size_t from, std::size_t count) const;

  bool operator==(const MemberRow&) const = default;
};

// The row must have 1 to kMembersInRow members, and at most kMembersInRow groups.
Bytes encode_member_row(const MemberRow& row);
std::optional<MemberRow> decode_member_row(ByteView bytes);

}  // namespace holdfast
