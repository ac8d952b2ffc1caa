// How a spool is to be kept: its limits, how it syncs, how much it works side by side. Values; whoever opens the spool
// decides them, and they hold for that life.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "spool/base/clock.h"
#include "spool/base/crew.h"
#include "spool/record/priority.h"

namespace holdfast {

// The values are the defaults for a large disk; scale_defaults() in spool/sizing.h fits them to a small one.
struct SpoolLimits {
  std::uint64_t max_bytes = 10ull << 30;  // everything of ours on the disk, as allocated
  std::uint64_t max_records = 100'000'000;
  std::uint64_t min_free_bytes = 256ull << 20;
  double min_free_inodes_percent = 1.0;
  std::uint64_t quarantine_max_bytes = 1ull << 30;
  std::uint64_t max_record_bytes = 64ull << 20;  // payload and headers of one message
  bool min_free_is_default = false;              // then min_free_bytes does not pause a nearly empty spool
};

// How many records that every required target has may wait for one optional target, and what their files may take.
struct LagLimit {
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;
};

enum class SyncMode : std::uint8_t { automatic, files };

inline constexpr unsigned kRemovers = 3;

struct SpoolOptions {
  std::string site;  // another than the stored one renames the spool; empty keeps the stored one
  SpoolLimits limits;
  std::vector<Priority> evict;  // when the spool is full, the oldest records of these priorities are dropped
  Nanoseconds linger = std::chrono::seconds(1);  // 0: every record is in its own file before its verdict
  bool pack = true;                              // small records share files
  // How long a small record may stay in the journal beyond `linger`, so that packs are full and flushes are few.
  Nanoseconds pack_wait = std::chrono::minutes(10);
  std::uint64_t journal_bytes = 64ull << 20;     // four segments
  SyncMode sync = SyncMode::automatic;
  bool allow_unsafe_fs = false;
  std::uint64_t data_key_bytes = 64ull << 30;  // sealed with one data key before another is made
  Nanoseconds ledger_window = std::chrono::hours(24 * 7);
  std::uint64_t ledger_max = 10'000'000;
  // One for each source: until all of a stream's have noted it (note_stream), nothing of it is forgotten.
  std::vector<std::string> source_streams;
  // Every optional target of the configuration, by name. For others no record waits that all required ones have.
  std::map<std::string, LagLimit> optional_targets;
  // Threads that share the work: of sealing and opening, and of removing files, which may wait for the device and not
  // for the processor. Without any the order of calls is fixed.
  unsigned helpers = 0, removers = 0;
  bool removes_dead_names = true;  // not on an overlay, which would have to remember each of them
  // For tests of collisions: a short name has only this many bytes of the record id, and then zeros.
  unsigned short_name_bytes = 8;
  Nanoseconds keep_delivered{0};  // how long delivered records stay in spare space; 0 deletes those that were kept
};

}  // namespace holdfast
