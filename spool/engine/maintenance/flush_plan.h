// Decides which records move from the journal to files now, and which of them share a pack.
// Threads: the caller holds the upkeep lock, which keeps the journal's records where they are.
#pragma once

#include <span>
#include <vector>

#include "spool/engine/state/catalog.h"

namespace holdfast {

// Records that are written and synced together, in order of sequence.
struct FlushBatch {
  std::vector<JournalRecord*> records;
  bool more = false;  // further records may be ready
};

// Records that wait for a target which has made no progress for `linger`, or for one that nobody serves. An optional
// target that is down sends to files only the records that the required ones have. Whatever their targets do,
// records wait at most 10 minutes, or `linger` if that is longer.
FlushBatch lingering_records(const StateLock& state);
// Records that must be in files before the segment is reused.
std::vector<JournalRecord*> live_records(const StateLock& state, JournalRecords::Segment& segment);
// Whether the oldest segment should be freed before it is needed: that flushes nothing, and saves much memory.
bool oldest_segment_is_spent(const StateLock& state);

struct PlannedPack {
  std::vector<std::size_t> members;  // positions in the planned records, ascending
  std::size_t bytes = 0;
  bool full = false;  // no later record can join it
};
// Groups small records by directory, route and priority, so that a pack's records are delivered together.
std::vector<PlannedPack> plan_packs(std::span<JournalRecord* const> records);

}  // namespace holdfast
