#include "spool/journal/journal_records.h"

#include <algorithm>
#include <utility>

#include "spool/base/check.h"

namespace holdfast {

NewJournalRecord journal_record(const FrameHeader& header, FrameSpot spot, const LedgerEntry& identity) {
  NewJournalRecord record;
  record.sequence = header.sequence;
  record.id = header.id;
  record.content = header.content;
  record.spot = spot;
  record.route = static_cast<RouteNumber>(header.route);
  record.priority = header.priority;
  record.accepted_wall_ns = header.accepted_wall_ns;
  record.position = identity.position;
  record.positional = identity.positional;
  return record;
}

IndexedRecord row_of(const JournalRecord& record, std::vector<TargetNumber> waiting) {
  return {record.sequence,         record.id,         record.route, record.priority, record.spot.size,
          record.accepted_wall_ns, std::move(waiting)};
}

IndexedRecord row_of(const FrameHeader& header, std::vector<TargetNumber> waiting) {
  return {header.sequence,
          header.id,
          static_cast<RouteNumber>(header.route),
          header.priority,
          kFrameHeaderSize + header.body_size,
          header.accepted_wall_ns,
          std::move(waiting)};
}

void JournalRecords::begin_segment(std::uint64_t base) {
  const std::size_t expected = segments_.empty() ? 0 : segments_.back().records.size();
  segments_.push_back({base, {}, {}});
  by_id_.emplace_back().reserve(expected);
}

JournalRecord& JournalRecords::add(const NewJournalRecord& record) {
  CHECK(!segments_.empty() && record.priority < kPriorities);
  auto& records = segments_.back().records;
  CHECK(records.empty() || records.back().sequence < record.sequence);
  records.push_back(record);
  if (record.position) segments_.back().positions.push_back({record.sequence, *record.position});
  JournalRecord& added = records.back();
  if (const auto [known, fresh] = by_id_.back().insert(&added); !fresh) {
    by_id_.back().erase(known);
    by_id_.back().insert(&added);
  }
  by_priority_[added.priority].push_back(&added);
  return added;
}

void JournalRecords::drop_oldest_segment() {
  CHECK(!segments_.empty());
  Segment& oldest = segments_.front();
  for (JournalRecord& record : oldest.records) {
    auto& order = by_priority_[record.priority];
    CHECK(!order.empty() && order.front() == &record);
    order.pop_front();
  }
  by_id_.pop_front();
  segments_.pop_front();
}

JournalRecord* JournalRecords::find(const RecordId& id) {
  for (auto ids = by_id_.rbegin(); ids != by_id_.rend(); ++ids) {
    if (const auto known = ids->find(id); known != ids->end()) return *known;
  }
  return nullptr;
}

JournalRecord* JournalRecords::find(Sequence sequence) {
  // The last segment whose first record is not above it.
  for (auto segment = segments_.rbegin(); segment != segments_.rend(); ++segment) {
    auto& records = segment->records;
    if (records.empty() || records.front().sequence > sequence) continue;
    // Sequences in a segment seldom have gaps.
    const Sequence guess = sequence - records.front().sequence;
    if (guess < records.size() && records[static_cast<std::size_t>(guess)].sequence == sequence)
      return &records[static_cast<std::size_t>(guess)];
    const auto at =
        std::lower_bound(records.begin(), records.end(), sequence,
                         [](const JournalRecord& record, Sequence wanted) { return record.sequence < wanted; });
    return at != records.end() && at->sequence == sequence ? &*at : nullptr;
  }
  return nullptr;
}

std::optional<StreamPosition> JournalRecords::position_of(Sequence sequence) const {
  for (const Segment& segment : segments_) {
    const auto& positions = segment.positions;
    if (positions.empty() || sequence < positions.front().record || sequence > positions.back().record) continue;
    // Usually every record of a segment has a position, or none has.
    const auto guess = static_cast<std::size_t>(sequence - positions.front().record);
    if (guess < positions.size() && positions[guess].record == sequence) return positions[guess].position;
    const auto at = std::ranges::lower_bound(positions, sequence, {}, &RecordPosition::record);
    if (at->record == sequence) return at->position;
  }
  return std::nullopt;
}

}  // namespace holdfast
