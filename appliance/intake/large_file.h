// A file that travels in pieces, from when its source begins it until its closing piece has left the spool (P6 in
// forwarder/clients/pieces/RULES.md). Values.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "crypto/digest.h"
#include "spool/base/clock.h"
#include "spool/record/record_fate.h"
#include "spool/record/types.h"

namespace holdfast {

class Spool;
struct DueRecord;
struct Outcome;
struct SourceConfig;

struct ClosingRecord {
  RecordId id;
  Sequence sequence = 0;  // 0 if the spool already had the record
  bool operator==(const ClosingRecord&) const = default;
};

struct LargeFile {
  std::chrono::seconds began{0};           // since 1970; 0 if the device did not know the time
  std::uint64_t unstored_bytes = 0;        // not in the spool yet; at least 1 until the closing piece is committed
  std::optional<ClosingRecord> closing{};  // once it is committed
  std::uint64_t size = 0;
};

// As SourceWithFiles::large_files(); empty for other sources.
std::vector<LargeFile> large_files_of(const SourceConfig& source);

// As Spool::fate(), but it also finds a queued record whose id a full ledger has forgotten. In doubt it is `queued`.
RecordFate fate_of_closing(Spool& spool, const ClosingRecord& closing);

// Whether its confirmation stands for the join of a file. A refill's copy does not.
bool ends_large_file(const DueRecord& record);
// Asks each source, as SourceWithFiles::takes_over_join().
bool source_takes_over_join(std::span<const SourceConfig> sources, Spool& spool, const RecordId& closing,
                            const Outcome& answer);

}  // namespace holdfast
