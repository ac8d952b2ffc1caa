#include "spool/sizing.h"

#include <algorithm>
#include <cmath>

#include "spool/fs/reserve.h"
#include "spool/journal/journal.h"
#include "spool/journal/segment_file.h"
#include "spool/sqlite/database.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kSizingUnit = std::uint64_t{1} << 20;
constexpr std::uint64_t kLargestByteMargin = 16 * kSizingUnit;
constexpr std::uint64_t kLargestInodeMargin = 256;

std::uint64_t left_of(std::uint64_t whole, std::uint64_t taken) {
  return whole - std::min(whole, taken);
}

std::uint64_t whole_mebibytes(std::uint64_t share, std::uint64_t least, std::uint64_t most) {
  return std::clamp(share / kSizingUnit * kSizingUnit, least, most);
}

}  // namespace

void scale_defaults(SpoolOptions& options, ExplicitLimits given, const SpaceInfo& space,
                    std::uint64_t journal_on_disk) {
  const SpoolOptions large;
  SpoolLimits& limits = options.limits;
  const bool known = space.total_bytes != 0;
  limits.min_free_is_default = !given.min_free_bytes;
  if (!given.min_free_bytes && known)
    limits.min_free_bytes = whole_mebibytes(space.total_bytes / 10, kSizingUnit, large.limits.min_free_bytes);
  if (!given.journal_bytes) {
    std::uint64_t share = spool_capacity(limits, space) / 8;
    if (known) share = std::min(share, std::max(journal_on_disk, left_of(space.free_bytes, limits.min_free_bytes) / 8));
    options.journal_bytes = whole_mebibytes(share, kSmallestJournal, large.journal_bytes);
  }
  if (!given.quarantine_max_bytes) {
    std::uint64_t share = record_space(options, space) / 8;
    // Each message takes an inode and counts as at least one block.
    if (space.total_inodes != 0) share = std::min(share / allocated(1), space.total_inodes / 2) * allocated(1);
    limits.quarantine_max_bytes = whole_mebibytes(share, kSizingUnit, large.limits.quarantine_max_bytes);
  }
}

std::uint64_t stored_journal_bytes(FileSystem& fs) {
  const auto segment = fs.inspect(segment_path(0));
  return segment ? segment->size * JournalOptions().segments : 0;
}

std::uint64_t spool_capacity(const SpoolLimits& limits, const SpaceInfo& space) {
  if (space.total_bytes == 0) return limits.max_bytes;
  return std::min(limits.max_bytes, left_of(space.total_bytes, limits.min_free_bytes));
}

std::uint64_t record_space(const SpoolOptions& options, const SpaceInfo& space) {
  return left_of(spool_capacity(options.limits, space), options.journal_bytes + kReserveBytes + kSpareBytes);
}

std::uint64_t quarantine_ceiling(const SpoolOptions& options, const SpaceInfo& space) {
  return std::max(record_space(options, space) / 2, kSizingUnit);
}

std::uint64_t ledger_budget(const SpoolOptions& options, const SpaceInfo& space) {
  return record_space(options, space) / 6;
}

// Ids are forgotten by the run, and runs overlap in age. The extra quarter keeps pending ids out of the oldest run.
std::uint64_t ledger_entry_limit(const SpoolOptions& options, std::uint64_t pending) {
  const bool is_default = options.ledger_max == SpoolOptions().ledger_max;
  return is_default ? std::max(options.ledger_max, pending + pending / 4) : options.ledger_max;
}

std::uint64_t wal_budget(const SpoolLimits& limits, const SpaceInfo& space) {
  return whole_mebibytes(spool_capacity(limits, space) / 16, kSizingUnit, kLargestWalBytes);
}

std::uint64_t max_bytes_margin(const SpoolLimits& limits) {
  return std::clamp<std::uint64_t>(limits.max_bytes / 100, 1, kLargestByteMargin);
}

std::uint64_t disk_margin(const SpaceInfo& space) {
  return std::clamp(space.total_bytes / 100, kSizingUnit, kLargestByteMargin);
}

std::uint64_t inode_margin(const SpaceInfo& space) {
  return std::clamp<std::uint64_t>(space.total_inodes / 100, 1, kLargestInodeMargin);
}

std::uint64_t min_free_inodes(const SpoolLimits& limits, const SpaceInfo& space) {
  return static_cast<std::uint64_t>(
      std::ceil(limits.min_free_inodes_percent / 100 * static_cast<double>(space.total_inodes)));
}

}  // namespace holdfast
