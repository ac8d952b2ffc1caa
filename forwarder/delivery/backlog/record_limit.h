// Lets a forwarder see only the first records of its target, in the target's order (D5). Failed ones keep their
// places, so no test or retry sends another.
//
// Threads: any. The spool outlives it, and errors are the spool's.
#pragma once

#include <array>
#include <mutex>
#include <set>
#include <vector>

#include "spool/spool.h"

namespace holdfast {

class RecordLimit {
 public:
  RecordLimit(Spool& spool, TargetNumber target, Drain drain, std::size_t most)
      : spool_(spool), target_(target), drain_(drain), most_(most) {}

  // For each result of Spool::due. Removes the records beyond the limit, and moves the cursor past further ones.
  Result<void> apply(std::vector<DueRecord>& found, DueCursor& cursor);
  // Whether the limit is used up, and none of those records is due any more.
  Result<bool> is_reached();

 private:
  Result<void> choose_through(Sequence sequence);

  Spool& spool_;
  const TargetNumber target_;
  const Drain drain_;
  const std::size_t most_;

  std::mutex mutex_;  // guards the rest
  DueCursor cursor_;
  std::set<Sequence> chosen_;
  std::array<Sequence, kPriorities> last_chosen_{};
  Sequence finished_through_ = 0;
};

}  // namespace holdfast
