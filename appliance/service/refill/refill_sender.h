// Carries out one refill: counts its records, commits their copies a window at a time, and decides its outcome.
//
// It changes only the StoredRefill that it is given. The caller saves that after each step, and durably if its state
// has changed. Copies are durable before the cursor that passes them, and the ledger skips those that a crash repeats.
//
// Threads: one at a time. Errors are the spool's; after one, use a new sender with the last saved state.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "appliance/service/refill/refill_file.h"
#include "spool/base/clock.h"
#include "spool/due.h"
#include "spool/spool.h"

namespace holdfast {

// Which large files a refill has whole (K10). A file is several records, and a period or a gap can cut it. Pure.
class RefilledFiles {
 public:
  // Of any record, in any order, also repeatedly.
  void note(const DueRecord& record);
  bool are_all_whole() const;
  // Whether the record is a piece of a file that was noted, but not with all of its data.
  bool lacks_data_for(const DueRecord& record) const;
  // Whether the record would start a join for which not all data pieces were noted.
  bool is_early_end(const DueRecord& record) const;

 private:
  struct FileSeen {
    std::vector<bool> pieces;
    bool has_end = false, is_cancelled = false;

    bool has_data() const;
  };

  std::map<std::string, FileSeen> files_;  // by id and site; at most 1.4 kB for 78 GiB of kept records
};

// How much more of the spool a refill's copies may take without displacing kept records (R280 in spool/INVARIANTS.md).
// The spool does not count their bytes, so this estimates them by their average size. Pure; times are monotonic.
class CopySpace {
 public:
  void note_committed(std::uint64_t bytes) {
    ++committed_;
    committed_bytes_ += bytes;
  }
  // 0 before the first copy.
  std::uint64_t average_bytes() const { return committed_bytes_ / std::max<std::uint64_t>(committed_, 1); }
  void note_settled(Nanoseconds now) {
    if (now >= freed_at_) unfreed_ = 0;
    ++unfreed_;
    freed_at_ = now + kFreedWithin;
  }

  // In bytes. `unused` is the spool's free space, including that of the kept files. It is above 0 once all is freed and
  // at most one copy is queued, because that copy may need the next as proof of its rejection (D1).
  std::uint64_t left(std::uint64_t unused, std::uint64_t kept_bytes, std::uint64_t queued, Nanoseconds now) const {
    const std::uint64_t copies = queued + (now < freed_at_ ? unfreed_ : 0);
    const std::uint64_t used = copies * average_bytes();
    const std::uint64_t spare = unused / 2 - std::min(unused / 2, 2 * kept_bytes);
    const std::uint64_t allowed = std::max(spare, kept_bytes / 3);
    if (used < allowed) return allowed - used;
    return queued <= 1 && now >= freed_at_ ? 1 : 0;
  }

 private:
  // The spool frees settled records within this time. The count begins again only after such a pause.
  static constexpr Nanoseconds kFreedWithin = std::chrono::seconds(6);

  std::uint64_t committed_ = 0, committed_bytes_ = 0, unfreed_ = 0;
  Nanoseconds freed_at_{0};
};

// Whether the present routes give a record to the refill's target (K6). Empty if no route matches it any more.
using RefillRouting = std::function<std::optional<bool>(const Envelope&)>;

class RefillSender {
 public:
  // The first three outlive it.
  RefillSender(Spool& spool, const SpoolOptions& options, const Clock& clock, KeptQuery query, RefillRouting routing)
      : spool_(spool), options_(options), clock_(clock), query_(std::move(query)), routing_(std::move(routing)) {}

  // Counts one page of records. The last one sets the total.
  Result<void> count(StoredRefill& refill);
  void continue_count_of(const RefillSender& other) {
    count_cursor_ = other.count_cursor_;
    counted_ = other.counted_;
    counted_files_ = other.counted_files_;
  }
  bool has_counted_gap() const { return count_cursor_.has_gap; }

  Result<RefillStep> step(StoredRefill& refill, const CopyAllowance& allowance);
  void note_settled(StoredRefill& refill, const Outcome& outcome);
  RefillWait wait() const { return wait_; }

 private:
  struct Space {
    std::uint64_t records = 0, bytes = 0;
    std::uint64_t beside_kept = 0;  // bytes that displace no kept record; one copy may exceed them if they are not 0
  };

  Result<KeptPage> read_page(KeptCursor& cursor, std::size_t records, std::size_t bytes);
  Space free_space(const StoredRefill& refill) const;
  bool needs_recount(const CopyAllowance& allowance) const;
  Result<void> recount(StoredRefill& refill);
  Result<RefillStep> commit_window(StoredRefill& refill, const CopyAllowance& allowance);
  std::size_t leave_out_cut_files(std::span<DueRecord> records);
  Result<void> commit(RefillId id, std::span<DueRecord> records);
  Result<RefillStep> end(StoredRefill& refill);

  Spool& spool_;
  const SpoolOptions& options_;
  const Clock& clock_;
  const KeptQuery query_;
  const RefillRouting routing_;

  KeptCursor count_cursor_;
  std::uint64_t counted_ = 0;
  RefilledFiles counted_files_, sent_files_;  // by this sender
  std::uint64_t queued_ = 0;                  // copies that wait for the target
  std::optional<Nanoseconds> recounted_at_;
  CopySpace copy_space_;
  std::uint64_t removals_ = 0;       // Spool::removals() at that time
  std::size_t next_bytes_ = 0;       // of a record that did not fit, so that a wait reads nothing
  bool is_first_sender_ = false;     // so no copy beyond the cursor has been committed (R236)
  bool was_within_horizon_ = false;  // after the count, so a removal from the period is a gap
  RefillWait wait_ = RefillWait::none;
};

}  // namespace holdfast
