// What the spool tells of itself: values only, nothing secret (I7).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "spool/base/clock.h"
#include "spool/record/reason.h"
#include "spool/record/types.h"

namespace holdfast {

enum class PressureKind : std::uint8_t { none, max_bytes, max_records, disk_bytes, disk_inodes, disk_full };

struct Pressure {
  PressureKind kind = PressureKind::none;
  bool paused() const { return kind != PressureKind::none; }
};
const char* pressure_text(PressureKind kind);

struct TargetStatus {
  TargetNumber number{};
  std::string name;
  bool active = false;    // the configuration has it
  bool optional = false;  // and records may leave without it
  std::uint64_t waiting_records = 0;
  std::uint64_t waiting_bytes = 0;
  std::uint64_t lagging_records = 0;   // of the waiting: every required target has them
  std::uint64_t may_lag = 0;           // how many of these there may be
  std::uint64_t left_without = 0;      // since the era began: delivered to every required target, and not to this one
  std::uint64_t left_without_now = 0;  // of those, in this life
  std::uint64_t delivered = 0;         // in this life, as are the next three
  std::uint64_t duplicates = 0;
  std::uint64_t duplicates_unexpected = 0;
  std::uint64_t rejected = 0;
  std::optional<std::int64_t> oldest_accepted_wall_ns;
  std::uint64_t dropped = 0;  // in this run: waited for it, and expired or were evicted or discarded
  std::optional<Nanoseconds> oldest_age_in_this_boot{};  // see record_age()
  std::uint64_t settling_records = 0;  // of waiting_records: settled in a fast drain, and not yet subtracted
  std::uint64_t unreadable_records = 0;  // of waiting_records: they were due in this run, and could not be read
  // No waiting record is older than the one that these times are of, and its age needs no untrusted clock.
  bool oldest_is_exact = false;
};

// Verdicts since this life began. What was committed of a batch in the middle of which the disk was full got none: it
// is in the totals, and a duplicate when it comes again.
struct VerdictCounts {
  std::uint64_t accepted = 0, refused = 0;
  std::uint64_t duplicate_in_batch = 0, duplicate_in_custody = 0, duplicate_in_ledger = 0;
  std::uint64_t conflicts = 0;
  bool operator==(const VerdictCounts&) const = default;
  std::uint64_t duplicates() const { return duplicate_in_batch + duplicate_in_custody + duplicate_in_ledger; }
};

enum class DropCause : std::uint8_t { expired, evicted };

// Undelivered records of one route and priority that were dropped for one cause.
struct DroppedRecords {
  DropCause cause = DropCause::expired;
  RouteNumber route{};
  Priority priority = 0;
  std::uint64_t records = 0;
  std::int64_t oldest_wall_ns = 0, newest_wall_ns = 0;  // when they were accepted
  std::vector<std::string> targets{};                   // of the route
};

// Delivered records that can be sent again. Times are acceptance times, since 1970.
struct KeptStatus {
  bool enabled = false;                  // spool.keep_delivered is set
  std::uint64_t records = 0, bytes = 0;  // in kept files; the latest records are still in the journal or their packs
  // No delivered record that is missing is later. Empty if none is missing; the maximum while no clock can tell.
  std::optional<Nanoseconds> horizon{};
  // How far back a refill is complete: just after the horizon, or else when keeping began. Empty if that is not known.
  std::optional<Nanoseconds> since{};
};

struct SpoolStatus {
  std::string era;
  Totals totals;
  std::uint64_t in_custody = 0;
  std::uint64_t in_journal = 0;  // of those, not in files
  std::uint64_t in_files = 0;
  std::uint64_t quarantined = 0;
  std::uint64_t quarantine_bytes = 0;
  std::map<Reason, std::uint64_t> quarantined_by_reason;  // only reasons that occur
  bool quarantine_lacks_space = false;  // the last refused message was blocked by the spool's space, not by its limit
  std::optional<Nanoseconds> ledger_shortened_to;  // how far back ids are known, if that is less than ledger_window
  std::uint64_t disk_bytes = 0;  // everything of ours, as allocated
  std::uint64_t free_bytes = 0;
  std::uint64_t free_inodes = 0;
  std::uint64_t total_inodes = 0;  // 0 if the file system creates them on demand
  // With less free space or fewer free inodes than this, eviction may begin or the intake may pause.
  std::uint64_t keep_free_bytes = 0, keep_free_inodes = 0;
  std::uint64_t ignored_names = 0;  // names in our directories that are not ours
  std::uint64_t bad_done_frames = 0;
  Pressure pressure;
  VerdictCounts verdicts;
  std::vector<TargetStatus> targets;
  Nanoseconds slowest_sync{0};  // of the last minute
  bool slow_disk = false;       // a sync of the last minute took over 1 s
  bool reconciling = false;     // files and index are still being compared after the start
  bool rebuilding = false;      // the index was lost, so the counts omit the files that have yet to be compared
  bool packing = false;  // small records share files
  bool unsafe_file_system = false;
  bool site_changed = false;  // records that were accepted under a former site are in custody
  std::uint32_t boot = 0;
  std::uint64_t next_sequence = 0;
  std::vector<std::string> notices;  // what recovery found and did, bounded
  bool index_was_damaged = false;    // and this run has replaced it
  std::uint64_t repaired_packs = 0;  // in this run: damaged, and restored from parity or the journal
  std::uint64_t relinked_names = 0;  // in this run: missing, and linked to their packs again
  // What a record in a file takes on average, with its name and row. 0 while no record is compressed.
  std::uint64_t stored_record_bytes = 0;
  KeptStatus kept{};  // its files count as free space above, and not as disk_bytes (K2)
};

struct AuditReport {
  std::string era;
  std::uint64_t taken = 0, delivered = 0, in_custody = 0, quarantined = 0, expired = 0, discarded = 0, lost = 0;
  std::uint64_t files_without_row = 0, rows_without_file = 0;
  std::map<std::string, std::uint64_t> left_without;  // of the delivered: what an optional target has not got
  std::uint64_t evicted = 0;  // of the discarded
  CopyTotals copies{};        // included above
  bool balanced() const {
    return taken == delivered + in_custody + quarantined + expired + discarded + lost && rows_without_file == 0;
  }
};

}  // namespace holdfast
