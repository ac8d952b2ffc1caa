#include "spool/engine/maintenance/flush_plan.h"

#include <algorithm>
#include <map>
#include <set>

#include "spool/files/record_files.h"
#include "spool/pack/pack_builder.h"

namespace holdfast {
namespace {

// Each flush rewrites most blocks of the directories that it touches, so larger flushes write less per record.
// The limit bounds a flush's duration: 16,384 packed records, or 4,096 files.
constexpr std::size_t kFlushCost = 16384, kFileCost = 4;
// While records keep arriving, full packs stay in the journal until they have this many records between them.
constexpr std::size_t kPackedWorthAFlush = 8192;
// The frames of one planned pack, which the writer splits if they compress badly. More are worth a flush too.
constexpr std::size_t kPlannedPackBytes = std::size_t{4} << 20;
// In the journal, a record counts against the limits uncompressed. Near a limit, so many bytes wait no longer (R212).
constexpr std::size_t kBytesWorthCompressing = std::size_t{256} << 10;
// Ten minutes, less an idle service's pause (R210). Records of an earlier run get a moment to be delivered first.
constexpr Nanoseconds kLongestWithoutName = std::chrono::seconds(594);
constexpr Nanoseconds kLongestWithoutNameAfterStart = std::chrono::seconds(30);
constexpr Nanoseconds kIntakeIsQuiet = std::chrono::seconds(3);
// Each record takes 145 to 180 bytes of memory until its segment is freed, also after a restart.
constexpr std::size_t kRecordsWorthFreeing = 8192;

bool needs_its_frame(const StateLock& state, const JournalRecord& record) {
  return state->custody.in_custody(record) || (record.place == Place::filed && record.unproven);
}

bool is_packable(const JournalRecord& record) {
  return record.spot.size <= kLargestPackedFrame && record.place == Place::journal && !record.unfiled;
}

std::size_t flush_cost(const StateLock& state, const JournalRecord& record) {
  return state->custody.packing() && is_packable(record) ? 1 : kFileCost;
}

// A record of an earlier run is as old as can be.
bool has_waited(const JournalRecord& record, Nanoseconds time, Nanoseconds now) {
  return !record.this_life || now - record.accepted >= time;
}

std::set<TargetNumber> stalled_targets(const StateLock& state, Nanoseconds now) {
  std::set<TargetNumber> stalled;
  const auto& targets = state->custody.targets();
  for (std::size_t i = 0; i < targets.size(); ++i) {
    const bool moves = targets[i].active && now - targets[i].progress < state->options.linger;
    if (targets[i].journal_records > 0 && !moves) stalled.insert(static_cast<TargetNumber>(i + 1));
  }
  return stalled;
}

bool awaits_flush(const JournalRecord& record) {
  return record.place == Place::journal && record.waiting != 0 && !record.unfiled;
}

bool a_name_is_overdue(const StateLock& state, Nanoseconds now) {
  const Nanoseconds linger = state->options.linger;
  if (state->custody.counts().live == 0) return false;
  if (now - state->custody.opened_at() < std::max(linger, kLongestWithoutNameAfterStart)) return false;
  for (const auto& segment : state->custody.records().segments()) {
    for (const JournalRecord& record : segment.records) {
      if (!has_waited(record, std::max(linger, kLongestWithoutName), now)) return false;
      if (awaits_flush(record)) return true;
    }
  }
  return false;
}

// An overdue record takes the younger ones along, or each would get a flush of its own.
FlushBatch stalled_records(const StateLock& state, Nanoseconds now) {
  FlushBatch batch;
  const std::set<TargetNumber> stalled = stalled_targets(state, now);
  const bool overdue = a_name_is_overdue(state, now);
  if (stalled.empty() && !overdue) return batch;
  std::size_t cost = 0;
  const JournalRecord* judged = nullptr;  // most of its successors wait for the same targets
  bool waits = false;
  for (auto& segment : state->custody.records().segments()) {
    for (JournalRecord& record : segment.records) {
      if (!awaits_flush(record) || !has_waited(record, state->options.linger, now)) continue;
      if (judged == nullptr || judged->route != record.route || judged->waiting != record.waiting) {
        judged = &record;
        waits = overdue;
        for_each_target(state->custody.route(record.route), state->custody.waited_for(record),
                        [&](TargetNumber target) { waits = waits || stalled.contains(target); });
      }
      if (!waits) continue;
      batch.records.push_back(&record);
      cost += flush_cost(state, record);
      batch.more = cost >= kFlushCost;
      if (batch.more) return batch;
    }
  }
  return batch;
}

bool intake_is_quiet(const StateLock& state, Nanoseconds now) {
  const auto& segments = state->custody.records().segments();
  const auto newest =
      std::find_if(segments.rbegin(), segments.rend(), [](const auto& segment) { return !segment.records.empty(); });
  return newest == segments.rend() || has_waited(newest->records.back(), kIntakeIsQuiet, now);
}

// Small records are durable in the journal. They stay there until a flush is worth its writes and their pack is full,
// or until they have waited for `pack_wait`.
void hold_back_small_records(const StateLock& state, Nanoseconds now, FlushBatch& batch) {
  std::vector<JournalRecord*>& records = batch.records;
  std::uint64_t bytes = 0;
  for (const JournalRecord* record : records) bytes += is_packable(*record) ? record->spot.size : 0;
  if (bytes >= kBytesWorthCompressing && state->gauge.bytes_missing(0) > 0) return;
  const Nanoseconds longest = std::min(state->options.pack_wait, kLongestWithoutName);
  const auto overdue = [&](const JournalRecord* record) { return has_waited(*record, longest, now); };
  const bool worth_a_flush = batch.more || records.size() >= kPackedWorthAFlush || bytes > kPlannedPackBytes;
  if (worth_a_flush || overdue(records.front()) || intake_is_quiet(state, now)) {
    for (const PlannedPack& pack : plan_packs(records)) {
      if (pack.full || overdue(records[pack.members.front()])) continue;
      for (const std::size_t member : pack.members) records[member] = nullptr;
    }
    std::erase(records, nullptr);
  } else {
    std::erase_if(records, [](const JournalRecord* record) { return is_packable(*record); });
  }
  batch.more = batch.more && !records.empty();
}

}  // namespace

FlushBatch lingering_records(const StateLock& state) {
  const Nanoseconds now = state->clock.monotonic();
  FlushBatch batch = stalled_records(state, now);
  if (state->custody.packing() && !batch.records.empty()) hold_back_small_records(state, now, batch);
  return batch;
}

std::vector<JournalRecord*> live_records(const StateLock& state, JournalRecords::Segment& segment) {
  std::vector<JournalRecord*> live;
  std::size_t cost = 0;
  for (JournalRecord& record : segment.records) {
    if (!needs_its_frame(state, record)) continue;
    live.push_back(&record);
    cost += flush_cost(state, record);
    if (cost >= kFlushCost) break;
  }
  return live;
}

bool oldest_segment_is_spent(const StateLock& state) {
  const auto& segments = state->custody.records().segments();
  if (segments.size() < 2 || segments.front().records.size() < kRecordsWorthFreeing) return false;
  const auto& records = segments.front().records;
  return std::none_of(records.rbegin(), records.rend(),
                      [&](const JournalRecord& record) { return needs_its_frame(state, record); });
}

std::vector<PlannedPack> plan_packs(std::span<JournalRecord* const> records) {
  std::vector<PlannedPack> packs;
  std::map<std::pair<RouteNumber, Priority>, std::size_t> open;  // positions in `packs`
  Sequence directory = 0;
  for (std::size_t i = 0; i < records.size(); ++i) {
    const JournalRecord& record = *records[i];
    if (first_in_directory(record.sequence) != directory) {
      directory = first_in_directory(record.sequence);
      for (const auto& [group, pack] : std::exchange(open, {})) packs[pack].full = true;
    }
    if (!is_packable(record)) continue;
    std::size_t& current = open.try_emplace({record.route, record.priority}, packs.size()).first->second;
    if (current < packs.size() &&
        (packs[current].full || packs[current].bytes + record.spot.size > kPlannedPackBytes)) {
      packs[current].full = true;
      current = packs.size();
    }
    if (current == packs.size()) packs.emplace_back();
    packs[current].members.push_back(i);
    packs[current].bytes += record.spot.size;
    packs[current].full = packs[current].members.size() == kMaxPackRecords;
  }
  return packs;
}

}  // namespace holdfast
