#include "spool/index/member_row.h"

#include <algorithm>
#include <array>
#include <limits>
#include <span>

#include "spool/columns/varint.h"

namespace holdfast {
namespace {

// The fields of a member, in their stored order.
enum MemberField : std::uint8_t { kRowSequence, kRowGroup, kRowSize, kRowAccepted, kRowNumber, kRowFields };
using MemberFields = std::array<std::uint64_t, kRowFields>;

void write_member_group(const MemberRow::Group& group, VarintWriter& out) {
  out.number(group.pack_id);
  out.number(group.chunk);
  out.number(static_cast<std::uint64_t>(group.route));
  out.number(group.priority);
  out.number(static_cast<std::uint64_t>(group.state));
  out.number(group.waiting.size());
  for (const TargetNumber target : group.waiting) out.number(static_cast<std::uint64_t>(target));
}

MemberRow::Group read_member_group(VarintReader& in) {
  MemberRow::Group group;
  group.pack_id = in.number();
  group.chunk = static_cast<std::uint32_t>(in.number(UINT32_MAX));
  group.route = static_cast<RouteNumber>(in.number(UINT32_MAX));
  group.priority = static_cast<Priority>(in.number(std::numeric_limits<Priority>::max()));
  group.state = static_cast<MemberState>(in.number(static_cast<std::uint64_t>(MemberState::removed)));
  for (std::uint64_t left = in.number(); left > 0 && in.good(); --left)
    group.waiting.push_back(static_cast<TargetNumber>(in.number(UINT32_MAX)));
  return group;
}

}  // namespace

std::uint32_t MemberRow::intern(const Group& group) {
  for (std::size_t i = groups.size(); i > 0; --i) {
    if (groups[i - 1] == group) return static_cast<std::uint32_t>(i - 1);
  }
  groups.push_back(group);
  return static_cast<std::uint32_t>(groups.size() - 1);
}

std::vector<MemberRow::Member>::iterator MemberRow::at_or_above(Sequence sequence) {
  return std::ranges::lower_bound(members, sequence, {}, &Member::sequence);
}

MemberRow::Member* MemberRow::find(Sequence sequence) {
  if (!members.empty() && sequence - members.front().sequence < members.size()) {  // most rows have no gap
    Member& guess = members[static_cast<std::size_t>(sequence - members.front().sequence)];
    if (guess.sequence == sequence) return &guess;
  }
  const auto found = at_or_above(sequence);
  return found != members.end() && found->sequence == sequence ? &*found : nullptr;
}

MemberRow MemberRow::slice(std::size_t from, std::size_t count) const {
  MemberRow part;
  part.members.reserve(count);
  for (Member member : std::span(members).subspan(from, count)) {
    member.group = part.intern(groups[member.group]);
    part.members.push_back(member);
  }
  return part;
}

Bytes encode_member_row(const MemberRow& row) {
  VarintWriter out;
  out.number(row.groups.size());
  for (const MemberRow::Group& group : row.groups) write_member_group(group, out);
  out.number(row.members.size());
  MemberFields predicted{};
  std::array<std::uint64_t, kMembersInRow> next_number{};  // by group
  for (const MemberRow::Member& member : row.members) {
    const MemberFields fields{member.sequence, member.group, member.size,
                              static_cast<std::uint64_t>(member.accepted_wall_ns), member.number};
    ++predicted[kRowSequence];
    predicted[kRowNumber] = next_number.at(member.group);
    std::uint64_t mask = 0;
    for (unsigned i = 0; i < kRowFields; ++i) mask |= std::uint64_t{fields[i] != predicted[i]} << i;
    out.number(mask);
    for (unsigned i = 0; i < kRowFields; ++i) {
      if (fields[i] != predicted[i]) out.delta(fields[i], predicted[i]);
    }
    next_number[member.group] = fields[kRowNumber] + 1;
  }
  return out.bytes();
}

std::optional<MemberRow> decode_member_row(ByteView bytes) {
  VarintReader in(bytes);
  MemberRow row;
  row.groups.resize(in.size(kMembersInRow));
  for (MemberRow::Group& group : row.groups) group = read_member_group(in);
  row.members.resize(in.size(kMembersInRow));
  MemberFields fields{};
  std::array<std::uint64_t, kMembersInRow> next_number{};
  for (MemberRow::Member& member : row.members) {
    const Sequence previous = fields[kRowSequence]++;
    const std::uint64_t mask = in.number((1U << kRowFields) - 1);
#pragma GCC unroll 4
    for (unsigned i = 0; i < kRowNumber; ++i) {
      if ((mask >> i & 1U) != 0) in.delta(fields[i]);
    }
    if (fields[kRowSequence] <= previous || fields[kRowGroup] >= row.groups.size()) return std::nullopt;
    const auto group = static_cast<std::uint32_t>(fields[kRowGroup]);
    if (mask >> kRowNumber != 0) in.delta(next_number[group]);
    if (next_number[group] > UINT16_MAX) return std::nullopt;
    member = {fields[kRowSequence], group, static_cast<std::uint16_t>(next_number[group]++), fields[kRowSize],
              static_cast<std::int64_t>(fields[kRowAccepted])};
  }
  if (!in.done() || row.members.empty()) return std::nullopt;
  return row;
}

}  // namespace holdfast
