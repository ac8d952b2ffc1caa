// The lanes that are on hold (D3). A lane is a subject, the records of one former site, the large records of about one
// size, or the partly delivered records that wait for the same targets of a gateway. Its records stay in the spool, and
// only a few are kept to test it. Pure.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <map>
#include <optional>
#include <string>

#include "forwarder/delivery/sequence_ranges.h"
#include "forwarder/delivery/tracked_record.h"
#include "forwarder/former_site.h"

namespace holdfast {

// The first tests keep the order. Later ones mostly use the newest record, which is the least likely to share a fault.
inline bool prefers_newest(const Pause& pause) {
  constexpr std::uint32_t kTestsInOrder = 3, kInOrderEvery = 4;
  return pause.failures() >= kTestsInOrder && pause.failures() % kInOrderEvery != 0;
}

struct Lane {
  Pause pause;
  SharedCauses causes;                // of the last refusal of one of its records
  std::uint64_t accepted_before = 0;  // records that the target had accepted when the hold began
  bool is_proven = false;             // the target has named it, or it has failed again while others were accepted
  bool in_test = false;
  bool is_blocked = false;          // with keep_order: by one of its records
  SequenceRanges partly_delivered;  // the members, if it is such a lane

  // The records that reading has passed over.
  std::uint64_t skipped = 0;
  Sequence first = 0, last = 0;
  std::array<Sequence, kPriorities> counted{};  // reading may pass a record several times

  // The untried records that are parked for its tests: the next in order, and the newest.
  bool has_next = false;
  Sequence search_from = 0;
  std::optional<Mark> newest;

  void skip(Mark mark) {
    first = first == 0 ? mark.sequence : std::min(first, mark.sequence);
    last = std::max(last, mark.sequence);
    if (mark.sequence <= counted.at(mark.priority)) return;
    counted.at(mark.priority) = mark.sequence;
    ++skipped;
  }
  bool can_supply_next() const { return !has_next && !is_blocked && first != 0 && search_from <= last; }
};

// These names begin with white space, which no subject contains. They are empty if the record has no such lane.
inline std::string site_lane(const DueRecord& record) {
  std::string site = site_named_by_key(record.key);
  if (site.empty() && record.former_site != nullptr) site = *record.former_site;
  return site.empty() ? site : ' ' + site;
}
inline std::string size_lane(const DueRecord& record) {
  if (record.bytes < kLargeRecordBytes) return {};
  return '\t' + std::to_string((std::bit_width(record.bytes / kLargeRecordBytes) + 1) / 2);  // a factor of four each
}
inline constexpr char kPartlyDeliveredLane = '\n';  // followed by the names and codes of the targets

using Lanes = std::map<std::string, Lane>;

// The first of the record's lanes that is on hold.
inline Lanes::iterator find_lane(Lanes& lanes, const DueRecord& record) {
  if (lanes.empty()) return lanes.end();
  auto found = lanes.lower_bound(std::string(1, kPartlyDeliveredLane));
  for (; found != lanes.end() && found->first.front() == kPartlyDeliveredLane; ++found) {
    if (found->second.partly_delivered.contains(record.sequence)) return found;
  }
  found = lanes.find(record.envelope.subject);
  if (found != lanes.end() || lanes.begin()->first.front() > ' ') return found;
  found = lanes.find(size_lane(record));
  return found != lanes.end() ? found : lanes.find(site_lane(record));
}

}  // namespace holdfast
