#include "spool/engine/records/kept_neighbours.h"

#include <algorithm>

namespace holdfast {
namespace {

constexpr std::size_t kNeighbourFiles = 3;       // on each side
constexpr std::ptrdiff_t kNeighbourFrames = 32;  // likewise, in each segment
constexpr Sequence kNeighbourStretch = 1024;     // sequences that share their neighbours

}  // namespace

Result<std::optional<PackContent>> read_kept_pack(Storage& storage, const KeptFile& file) {
  const auto opened = storage.fs.open(kept_path(file), OpenMode::read);
  return if_readable(opened ? read_pack_content(**opened, storage.keyring.namer()) : opened.error());
}

Result<std::optional<OpenedBody>> read_kept_frame(Storage& storage, const KeptFile& file) {
  auto frame = read_file(storage.fs, kept_path(file), sealed_frame_size(kMaxFrameBody));
  return if_readable(frame ? Result<BodyOrReason>(open_and_free_record(*frame, storage.keyring)) : frame.error());
}

KeptNeighbours::Position KeptNeighbours::position_of(const RecordStamp& stamp) {
  if (stamp.site.empty()) return {stamp.local.sequence, {stamp.boot, stamp.mono_ns}};
  return {stamp.local.sequence, {0, stamp.at_site.sequence}};
}

void KeptNeighbours::add(const RecordStamp& stamp) {
  if (const auto time = trusted_first_time(storage_, stamp))
    by_site_[std::string(stamp.site)].emplace_back(position_of(stamp), *time);
}

Result<void> KeptNeighbours::add_files(const KeptStore::Rank& rank) {
  const auto files = store_.find(
      [&](const KeptSpan& span) { return span.undated < span.records ? rank(span) : std::nullopt; }, kNeighbourFiles);
  if (!files) return files.error();
  for (const auto& [distance, file] : *files) {
    if (!file.is_pack) {
      const auto record = read_kept_frame(storage_, file);
      if (!record) return record.error();
      if (*record) add(stamp_of(**record));
      continue;
    }
    const auto content = read_kept_pack(storage_, file);
    if (!content) return content.error();
    if (!*content) continue;
    HOLDFAST_TRY(walk_pack(storage_, **content, {}, [this](const DecodedChunk& chunk, std::size_t member) {
      add(chunk.stamp(member));
      return Result<void>();
    }));
  }
  return {};
}

Result<void> KeptNeighbours::add_held(Sequence around) {
  // The next run begins with a new directory.
  auto rows = catalog_.lock_index()->list(first_in_directory(around) + kDirectorySequences - 1, 1);
  if (!rows) return rows.error();
  {
    const auto state = catalog_.lock_state();
    for (const auto& [base, records, positions] : state->custody.records().segments()) {
      const auto at = std::ranges::lower_bound(records, around, {}, &JournalRecord::sequence);
      const auto end = at + std::min(kNeighbourFrames, records.end() - at);
      for (auto record = at - std::min(kNeighbourFrames, at - records.begin()); record != end; ++record)
        rows->push_back(row_of(*record, {}));
    }
    std::erase_if(*rows, [&](const IndexedRecord& row) {
      return row.size > kLargestPackedFrame || is_copy_route(state->manifest, row.route);
    });
  }
  for (const IndexedRecord& row : *rows) {
    const auto record = if_readable(read_queued_record(storage_, catalog_, row.id, row.sequence, false));
    if (!record) return record.error();
    if (*record) add(stamp_of(**record));
  }
  return {};
}

Result<bool> KeptNeighbours::may_be_in_period(const RecordStamp& stamp) {
  if (const auto time = trusted_first_time(storage_, stamp)) return *time >= query_.since && *time <= query_.until;
  if (const auto arrived = trusted_local_time(storage_, stamp); arrived && *arrived < query_.since) return false;
  const Sequence at = stamp.local.sequence;
  if (std::exchange(stretch_, at / kNeighbourStretch) != at / kNeighbourStretch) {
    by_site_.clear();
    HOLDFAST_TRY(add_files([at](const KeptSpan& span) {
      return span.first < at ? std::optional(at - std::min(at, span.last)) : std::nullopt;
    }));
    HOLDFAST_TRY(add_files([at](const KeptSpan& span) {
      return span.last > at ? std::optional(std::max(at, span.first)) : std::nullopt;
    }));
    HOLDFAST_TRY(add_held(at));
  }
  const auto neighbours = by_site_.find(stamp.site);
  if (neighbours == by_site_.end()) return true;
  const Position position = position_of(stamp);
  Nanoseconds earliest = Nanoseconds::min(), latest = Nanoseconds::max();
  for (const auto& [other, time] : neighbours->second) {
    if (other.precedes(position)) earliest = std::max(earliest, time);
    if (position.precedes(other)) latest = std::min(latest, time);
  }
  // Neighbours that contradict each other prove nothing.
  return earliest > latest || (latest >= query_.since && earliest <= query_.until);
}

}  // namespace holdfast
