// Carries out one refill: counts its records, commits their copies a window at a time, and decides its outcome.
//
// It changes only the StoredRefill that it is given. The caller saves that after each step, and durably if its state
// has changed. Copies are durable before the cursor that passes them, and the ledger skips those that a crash repeats.
//
// Threads: one at a time. Errors are the spool's; after one, use a new sender with the last saved state.
#pragma once

#include "appliance/service/refill/copy_space.h"
#include "appliance/service/refill/refill_file.h"
#include "appliance/service/refill/refilled_files.h"
#include "spool/spool.h"

namespace holdfast {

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
