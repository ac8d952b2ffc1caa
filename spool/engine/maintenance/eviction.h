// Drops the oldest records of the priorities in SpoolOptions::evict when a limit is about to pause the intake.
// Threads: one at a time (see Upkeep).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "spool/base/clock.h"
#include "spool/engine/records/drop.h"

namespace holdfast {

struct Shortage {
  std::uint64_t to_resume = 0;  // to be freed before the intake can continue; 0 while it is not blocked
  std::uint64_t wanted = 0;     // the same with margins; 0: there is no shortage
};

// Limits how much eviction may free for a resource that the spool shares with other programs: disk space, or inodes.
//
// The spool may always make up for its own growth. Any other shortage needs a grant. Grants become rare when they do
// not help, and end once others have taken a quarter of what the spool had at the first, until they give space back. So
// neither a snapshot nor a program that keeps writing can empty the spool (R115). Pure; all amounts have one unit.
class EvictionBudget {
 public:
  explicit EvictionBudget(std::uint64_t smallest_step) : smallest_step_(smallest_step) {}

  // Call with each measurement. `used` is the spool's own share.
  void observe(Shortage shortage, std::uint64_t used, std::uint64_t free);
  // How much may be freed now.
  std::uint64_t available() const;
  bool may_grant(Nanoseconds now) const;
  void grant(Nanoseconds now);
  // `used` is the spool's share after the eviction.
  void spend(std::uint64_t freed, std::uint64_t used);

 private:
  struct Grant {
    Nanoseconds at{0};
    Nanoseconds pause{0};  // until the next one, if this one helps
    Shortage shortage;
    std::uint64_t used = 0;
    std::uint64_t spent = 0;  // since then
    bool shortage_ended = false;
  };
  struct FirstGrant {
    std::uint64_t capacity = 0;
    std::uint64_t used = 0;
  };
  bool used_by_the_spool(const Grant& last) const;
  bool nearly_sufficed(const Grant& last) const;

  std::uint64_t smallest_step_;
  Shortage shortage_;
  std::optional<std::uint64_t> used_;
  std::uint64_t growth_ = 0;   // of the spool, during this shortage, and not yet made up for
  std::uint64_t granted_ = 0;  // and not yet spent
  std::optional<Grant> last_;
  std::uint64_t capacity_ = 0;  // what others leave to the spool: used and free
  std::optional<FirstGrant> first_;
};

class Eviction {
 public:
  using Measure = std::function<Result<void>()>;  // updates the pressure gauge

  Eviction(Storage& storage, Catalog& catalog, FileChanges& changes)
      : storage_(storage), catalog_(catalog), changes_(changes) {}

  // Evicts a bounded number of records, going by the gauge's latest reading. True: another step may help.
  Result<bool> step(const Measure& measure);
  // A commit of this size found no space.
  void note_refused(std::uint64_t bytes) { refused_bytes_ = bytes; }

 private:
  // By limit: what is to be freed, or what some records would free.
  struct Amount {
    std::uint64_t records = 0;
    std::uint64_t bytes = 0;  // of max_bytes
    std::uint64_t disk_bytes = 0;
    std::uint64_t inodes = 0;
    bool operator==(const Amount&) const = default;
  };
  struct Reading {
    bool paused = false;
    bool unexplained = false;  // the disk is full although it shows free space
    Shortage records, bytes, disk_bytes, inodes;
    std::uint64_t free_bytes = 0, free_inodes = 0;
    std::uint64_t used_bytes = 0, used_inodes = 0, filed_records = 0;
  };
  struct Candidate {
    DueRow row;
    bool in_file = false;
  };
  // Adds up what records would free if they were evicted in order.
  class Yield;
  // How much eviction could free, as far as it has been counted.
  struct Survey {
    Sequence after = 0;
    std::uint64_t records = 0;  // including those that would free nothing
    Amount found{};
    std::optional<std::uint64_t> finished_with_records{};  // in the index, when the end was reached
    std::set<std::uint64_t> packs{};                       // counted already, in the directory of `after`
    bool has_directories = false;                          // in `found`
  };
  enum class Outlook : std::uint8_t { enough, counting, too_little };
  struct Period {
    Nanoseconds first{0}, last{0};
  };

  Reading read() const;
  bool is_confirmed(Nanoseconds now) const;
  static Result<void> add_pack_sizes(const IndexLock& index, std::span<Candidate> candidates);
  Result<std::vector<Candidate>> list(Sequence after, Sequence below, std::size_t limit);
  Result<void> look_for_evictable();
  Result<Outlook> count_towards(const Amount& needed, const Reading& reading, Survey& survey);
  Result<Outlook> consider_limits(const Reading& reading);
  Result<bool> consider_grants(const Reading& reading);
  Result<bool> evict(const Amount& wanted, const Reading& before, const Measure& measure);
  Result<std::size_t> choose(const Amount& wanted, std::span<const Candidate> page, Yield& yield,
                             std::vector<PendingRecord>& chosen);
  Result<void> load(const DueRow& candidate, bool whole_pack, std::vector<PendingRecord>& records);

  Storage& storage_;
  Catalog& catalog_;
  FileChanges& changes_;
  // A transaction adds tens of KiB to the index's log, so small steps would free nothing.
  EvictionBudget disk_bytes_{std::uint64_t{512} << 10};
  EvictionBudget inodes_{1};
  Survey limits_survey_, disk_survey_;
  std::optional<Period> unexplained_;  // in which readings were unexplained
  Sequence after_ = 0;                 // no evictable record is at or below it
  std::uint64_t rescans_ = 0;
  std::uint64_t refused_bytes_ = 0;
};

// See SpoolStatus.
std::uint64_t stored_record_bytes(const IndexLock& index);
// Sets the status's keep_free_bytes and keep_free_inodes.
void report_disk_floor(const SpoolLimits& limits, const StateLock& state, SpoolStatus& status);

}  // namespace holdfast
