#include "spool/engine/state/pressure_gauge.h"

#include <algorithm>

#include "spool/sizing.h"

namespace holdfast {
namespace {

// Pressure is released only when this much of a limit is free again, so that the intake does not flutter.
constexpr double kRelease = 0.95;

// How much the index may still grow after the intake pauses: in general, and for each record in the journal.
constexpr std::uint64_t kIndexGrowthBytes = 1u << 20;
constexpr std::uint64_t kIndexBytesPerRecord = 256;
constexpr std::uint64_t kHeadroomShare = 8;  // at most this fraction of max_bytes stays unused

// Eviction starts one margin before a limit and frees a second one.
constexpr std::uint64_t kClearMargins = 3;
// Records in transit. A default min_free_bytes allows them, so that a disk that others have filled still forwards.
constexpr std::uint64_t kNearlyEmptyBytes = std::uint64_t{1} << 20;

}  // namespace

const char* pressure_text(PressureKind kind) {
  switch (kind) {
    case PressureKind::none:
      return "none";
    case PressureKind::max_bytes:
      return "spool.max_bytes is reached";
    case PressureKind::max_records:
      return "spool.max_records is reached";
    case PressureKind::disk_bytes:
      return "the disk has less than spool.min_free_bytes left";
    case PressureKind::disk_inodes:
      return "the disk has less than spool.min_free_inodes left";
    case PressureKind::disk_full:
      return "the disk has no room, or can only be read";
  }
  return "unknown";
}

void PressureGauge::read(const SpaceInfo& space, const Used& used, const Used& journal, Nanoseconds now) {
  space_ = space;
  used_ = used;
  const double slack = pressure_.paused() && !can_evict_ ? kRelease : 1.0;
  const auto under = [&](double free, double least) { return free * slack < least; };
  const double inodes_least = limits_.min_free_inodes_percent / 100.0 * static_cast<double>(space.total_inodes);
  const bool full = used.reserve_spent || no_room(RoomFor::commits).still(space, now);
  pressure_.kind = full ? PressureKind::disk_full : PressureKind::none;
  const bool exempt = limits_.min_free_is_default && used.file_bytes + journal.bytes < kNearlyEmptyBytes &&
                      used.quarantine_bytes <= limits_.quarantine_max_bytes;
  if (!exempt && under(static_cast<double>(space.free_bytes), static_cast<double>(limits_.min_free_bytes)))
    pressure_.kind = PressureKind::disk_bytes;
  if (space.total_inodes != 0 && under(static_cast<double>(space.free_inodes), inodes_least))
    pressure_.kind = PressureKind::disk_inodes;
  weigh(journal, slack);
}

void PressureGauge::note_journal(const Used& journal) {
  if (journal.records > journal_.records && journal.bytes > journal_.bytes + largest_commit_.bytes)
    largest_commit_ = {journal.bytes - journal_.bytes, journal.records - journal_.records};
  if (!pressure_.paused()) weigh(journal, 1.0);
}

void PressureGauge::note_flushed(const Used& flushed) {
  used_.bytes += flushed.bytes;
  used_.records += flushed.records;
  journal_.bytes -= std::min(journal_.bytes, flushed.bytes);
  journal_.records -= std::min(journal_.records, flushed.records);
}

// A commit is admitted as a whole, so the intake must pause while one more still fits under max_bytes. The headroom
// never exceeds what delivery can free, or it could keep an empty spool paused.
std::uint64_t PressureGauge::headroom() const {
  const std::uint64_t block = allocated(1);
  const std::uint64_t wanted = largest_commit_.bytes + kIndexGrowthBytes + journal_.records * kIndexBytesPerRecord;
  const std::uint64_t record_bytes =
      largest_commit_.records == 0 ? block : largest_commit_.bytes / largest_commit_.records;
  const std::uint64_t queued = journal_.bytes + used_.records * record_bytes;
  return std::min({wanted, queued, limits_.max_bytes / kHeadroomShare / block * block});
}

std::uint64_t PressureGauge::missing_with(std::uint64_t bytes, std::uint64_t margins) const {
  const std::uint64_t in_spool = bytes_against_limit() + bytes + margins * max_bytes_margin(limits_);
  const std::uint64_t on_disk = limits_.min_free_bytes + journal_.bytes + bytes + margins * disk_margin(space_);
  return std::max(in_spool - std::min(in_spool, limits_.max_bytes), on_disk - std::min(on_disk, space_.free_bytes));
}

std::uint64_t PressureGauge::bytes_missing(std::uint64_t bytes) const {
  return missing_with(bytes, kClearMargins);
}

bool PressureGauge::lacks_bytes() const {
  const PressureKind kind = pressure_.kind;
  return bytes_missing(0) > 0 || kind == PressureKind::max_bytes || kind == PressureKind::disk_bytes;
}

std::uint64_t PressureGauge::quarantine_allowance() const {
  return std::min(max_bytes_margin(limits_), disk_margin(space_)) / 2;
}

bool PressureGauge::fits_in_allowance(std::uint64_t quarantine_bytes, std::uint64_t new_bytes) const {
  return quarantine_bytes <= quarantine_allowance() && missing_with(new_bytes + quarantine_allowance() / 2, 0) == 0;
}

bool PressureGauge::has_backlog() const {
  return used_.file_bytes + journal_.bytes >= kNearlyEmptyBytes;
}

bool PressureGauge::can_spare_inodes(std::uint64_t inodes) const {
  return space_.total_inodes == 0 ||
         space_.free_inodes >= min_free_inodes(limits_, space_) + inodes + kClearMargins * inode_margin(space_);
}

void PressureGauge::weigh(const Used& journal, double slack) {
  journal_ = journal;
  const auto over = [&](std::uint64_t what, std::uint64_t limit) {
    return static_cast<double>(what) >= static_cast<double>(limit) * slack;
  };
  if (over(bytes_against_limit(), limits_.max_bytes)) pressure_.kind = PressureKind::max_bytes;
  if (over(used_.records + journal.records, limits_.max_records)) pressure_.kind = PressureKind::max_records;
}

void PressureGauge::note_no_room(RoomFor what, Nanoseconds now) {
  no_room(what).found(space_, now);
  if (what == RoomFor::commits) pressure_.kind = PressureKind::disk_full;
}

bool PressureGauge::may_have_room(RoomFor what, Nanoseconds now) {
  const bool may_take_reserve =
      what == RoomFor::what_has_files || what == RoomFor::directories || what == RoomFor::name_counts;
  return (may_take_reserve || !used_.reserve_spent) && !no_room(what).still(space_, now);
}

}  // namespace holdfast
