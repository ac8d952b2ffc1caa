#include "spool/journal/journal_custody.h"

#include <utility>

#include "spool/journal/batch.h"
#include "spool/pack/chunk_records.h"

namespace holdfast {

void JournalCustody::add(NewJournalRecord record) {
  record.place = Place::journal;
  record.waiting = all_bits(route(record.route));
  const JournalRecord& added = records_.add(record);
  count_waiting(added, added.waiting, true);
  count_live(added, true);
  ++counts_.taken;
  counts_.copies.taken += copies_in(added);
}

void JournalCustody::count_recovered() {
  for (auto& segment : records_.segments()) {
    for (JournalRecord& record : segment.records) {
      ++counts_.taken;
      counts_.copies.taken += copies_in(record);
      if (record.place != Place::journal) continue;
      for_each_target(route(record.route), record.without, [&](TargetNumber number) { ++target(number).without; });
      if (delivered(record)) {
        ++counts_.delivered;
        counts_.copies.delivered += copies_in(record);
      } else {
        count_live(record, true);
        count_waiting(record, record.waiting, true);
      }
    }
  }
}

bool JournalCustody::settle(JournalRecord& record, TargetNumber target) {
  const TargetBits bit = record.place == Place::journal ? bit_of(route(record.route), target) : 0;
  if ((bit & (record.waiting | record.without)) == 0) return false;
  forget_without(record, bit);
  if ((bit & record.waiting) != 0) stop_waiting(record, bit);
  return true;
}

bool JournalCustody::let_go(JournalRecord& record, TargetNumber optional) {
  const TargetBits bit = record.place == Place::journal ? bit_of(route(record.route), optional) & record.waiting : 0;
  if (bit == 0) return false;
  record.without |= bit;
  ++target(optional).without;
  stop_waiting(record, bit);
  return true;
}

void JournalCustody::forget_without(JournalRecord& record, TargetBits optional) {
  for_each_target(route(record.route), record.without & optional,
                  [&](TargetNumber number) { --target(number).without; });
  record.without &= ~optional;
}

TargetBits JournalCustody::waited_for(const JournalRecord& record) const {
  const TargetBits required = required_bits(route(record.route)) & record.waiting;
  return required == 0 ? record.waiting : required;
}

void JournalCustody::stop_waiting(JournalRecord& record, TargetBits bits) {
  record.waiting &= ~bits;
  count_waiting(record, bits, false);
  if (!delivered(record)) return;
  count_live(record, false);
  ++counts_.delivered;
  counts_.copies.delivered += copies_in(record);
}

void JournalCustody::leave(JournalRecord& record, Place to) {
  if (record.place == Place::journal) {
    if (delivered(record)) {
      --counts_.delivered;
      counts_.copies.delivered -= copies_in(record);
    } else {
      count_live(record, false);
    }
    count_waiting(record, record.waiting, false);
    forget_without(record, record.without);
  }
  record.place = to;
}

void JournalCustody::drop_oldest_segment(std::uint64_t delivered) {
  for (JournalRecord& record : records_.segments().front().records) {
    forget_without(record, record.without);
    counts_.copies.taken -= copies_in(record);
    if (record.place == Place::journal) counts_.copies.delivered -= copies_in(record);
  }
  counts_.taken -= records_.segments().front().records.size();
  counts_.delivered -= delivered;
  records_.drop_oldest_segment();
}

void JournalCustody::add_oldest(std::map<TargetNumber, std::int64_t>& oldest) {
  std::size_t missing = 0;
  for (std::size_t i = 0; i < targets_.size(); ++i)
    missing += targets_[i].journal_records > 0 && !oldest.contains(TargetNumber(i + 1)) ? 1u : 0u;
  for (const auto& segment : records_.segments()) {
    for (auto record = segment.records.begin(); record != segment.records.end() && missing > 0; ++record) {
      if (record->place != Place::journal || record->waiting == 0) continue;
      for_each_target(route(record->route), record->waiting, [&](TargetNumber target) {
        missing -= oldest.emplace(target, record->accepted_wall_ns).second ? 1u : 0u;
      });
    }
  }
}

TargetState& JournalCustody::target(TargetNumber number) {
  const auto place = static_cast<std::size_t>(number);
  CHECK(place >= 1);
  if (targets_.size() < place) targets_.resize(place);
  return targets_[place - 1];
}

void JournalCustody::send_back(TargetState& state) {
  ++state.generation;
  sent_back_ = true;
}

void JournalCustody::send_all_back() {
  for (TargetState& state : targets_) send_back(state);
}

bool JournalCustody::take_sent_back() {
  return std::exchange(sent_back_, false);
}

void JournalCustody::count_live(const JournalRecord& record, bool add) {
  const std::uint64_t bytes = round_up_to_block(record.spot.size);
  counts_.live += add ? 1 : std::uint64_t(-1);
  // A name and a row take less than the frame's header, which a pack omits. Parity and block headers add a share.
  constexpr std::uint64_t kPackOverheadShare = 12;
  const std::uint64_t size = record.spot.size;
  const std::uint64_t packed = size <= kLargestPackedFrame ? size + size / kPackOverheadShare : bytes;
  counts_.packed_bytes += add ? packed : std::uint64_t(0) - packed;
  counts_.live_bytes += add ? bytes : std::uint64_t(0) - bytes;
}

void JournalCustody::count_waiting(const JournalRecord& record, TargetBits bits, bool add) {
  for_each_target(route(record.route), bits, [&](TargetNumber number) {
    TargetState& state = target(number);
    if (add && state.journal_records == 0) state.progress = clock_.monotonic();
    state.journal_records += add ? 1 : std::uint64_t(-1);
    state.journal_bytes += add ? record.spot.size : std::uint64_t(0) - record.spot.size;
  });
}

}  // namespace holdfast
