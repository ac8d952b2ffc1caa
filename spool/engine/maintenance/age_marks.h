// Lower bounds for the ages of records, without a time stamp for each record: a short list of AgeMarks, in order.
//
// Removing a mark only makes records look younger, so no age is ever overstated (R110). Marks are removed while that
// understates an age by at most 1 % of itself or of the shortest expiry. Pure.
#pragma once

#include <vector>

#include "spool/index/index.h"

namespace holdfast {

class AgeMarks {
 public:
  AgeMarks() = default;
  // `shortest` and `longest` bound the ages that will be asked for.
  AgeMarks(std::vector<AgeMark> saved, Nanoseconds shortest, Nanoseconds longest);

  // Every sequence below `next` has been assigned by `now`. Returns whether that was news.
  bool note(Sequence next, Nanoseconds now);
  // Every record below the result is at least `age` old.
  Sequence older_than(Nanoseconds age, Nanoseconds now) const;
  // Removes the marks that are no longer needed, and returns the rest.
  const std::vector<AgeMark>& thinned(Nanoseconds now);

 private:
  std::vector<AgeMark> marks_;
  Nanoseconds least_error_{0};  // tolerated at any age
  Nanoseconds longest_{0};
};

}  // namespace holdfast
