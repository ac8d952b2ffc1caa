// How a spool divides the space that it has. `init`, `check` and the service all take their figures from here.
// A SpaceInfo without total_bytes stands for an unknown file system: then only max_bytes counts. Amounts are bytes.
#pragma once

#include <cstdint>

#include "spool/fs/file_system.h"
#include "spool/spool_options.h"

namespace holdfast {

inline constexpr std::uint64_t kSmallestJournal = std::uint64_t{4} << 20;
inline constexpr std::uint64_t kSmallestSpool = std::uint64_t{32} << 20;
// What a spool needs beside its journal: the index, its reserve and some records.
inline constexpr std::uint64_t kSpaceBesideJournal = std::uint64_t{16} << 20;
// What an entry of the ledger takes in the index, with its share of filters and partly filled pages.
inline constexpr std::uint64_t kBytesPerLedgerId = 32, kBytesPerLedgerPosition = 16;

// The limits that the operator has set.
struct ExplicitLimits {
  bool min_free_bytes = false;
  bool journal_bytes = false;
  bool quarantine_max_bytes = false;
};

// Sets the other limits to their defaults for this file system. They follow its size, so a backlog does not change
// them. Only the journal, which is allocated whole, also has to fit the free space, unless `journal_on_disk` has it.
void scale_defaults(SpoolOptions& options, ExplicitLimits given, const SpaceInfo& space,
                    std::uint64_t journal_on_disk = 0);
// The journal_bytes that the spool in `fs` last ran with, or 0.
std::uint64_t stored_journal_bytes(FileSystem& fs);

// The most that the spool can take: max_bytes, or the file system without min_free_bytes.
std::uint64_t spool_capacity(const SpoolLimits& limits, const SpaceInfo& space);
// What is left of it for records, the quarantine and the index.
std::uint64_t record_space(const SpoolOptions& options, const SpaceInfo& space);
// The most that refused messages may take, whatever quarantine_max_bytes says.
std::uint64_t quarantine_ceiling(const SpoolOptions& options, const SpaceInfo& space);
// The most that the ledger may take beside the entries of pending records, whatever ledger_window and ledger_max say.
std::uint64_t ledger_budget(const SpoolOptions& options, const SpaceInfo& space);
// ledger_max. Its default grows with the number of pending records, because the intake has to search every directory
// once the id of one is forgotten (R84).
std::uint64_t ledger_entry_limit(const SpoolOptions& options, std::uint64_t pending);
// The size at which the index's write-ahead log must be checkpointed.
std::uint64_t wal_budget(const SpoolLimits& limits, const SpaceInfo& space);

// How long before a limit eviction starts.
std::uint64_t max_bytes_margin(const SpoolLimits& limits);
std::uint64_t disk_margin(const SpaceInfo& space);
std::uint64_t inode_margin(const SpaceInfo& space);
std::uint64_t min_free_inodes(const SpoolLimits& limits, const SpaceInfo& space);

}  // namespace holdfast
