// The plans of one target, in <state_dir>/plans-<target>.state. FORMAT.md has the layout and the rules.
// Without a spool, the newest plans are kept in memory only.
//
// Errors are those of state_file.h and the spool. After a failed sync, open() returns that error for good (I4).
// Threads: one at a time. The spool's lock keeps other processes away.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "forwarder/clients/batches/plan_format.h"
#include "spool/fs/slot_file.h"

namespace holdfast {

class PlanStore {
 public:
  // Does not touch the disk.
  PlanStore(const TargetStorage& access, const std::string& target, std::size_t batch);

  // Loads the plans and reserves their space, unless that is done. It must succeed before each round of other calls.
  Result<void> open();

  const std::vector<BatchPlan>& plans() const { return plans_; }  // oldest first
  PlanDigest digest(const DueRecord& record) const;
  // For one plan. It is less than `batch` only if the disk had no space for the reservation.
  std::size_t most_records() const;

  // These two are durable when they succeed. add() appends the plan, and drops those that are no longer needed.
  Result<void> add(BatchPlan plan);
  Result<void> confirm(std::size_t index);
  // Durable with the next of those calls.
  void drop(std::size_t index);
  void note_attempt(std::size_t index) { plans_.at(index).may_exist = true; }

 private:
  Result<void> load();
  Result<void> enlarge(std::size_t slot_bytes);
  Result<void> drop_settled();
  Result<void> make_space(std::size_t bytes);
  Result<void> save();
  Result<void> checked(Result<void> result);

  TargetStorage access_;
  std::string path_;
  std::size_t batch_, slot_bytes_ = 0;
  std::optional<SlotFile> file_;
  std::uint64_t generation_ = 0;
  std::vector<BatchPlan> plans_;
  bool is_loaded_ = false;
  Result<void> synced_;
};

}  // namespace holdfast
