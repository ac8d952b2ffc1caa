// Keeps points apart at delivery, where only the target knows their time or their series (P6 in
// forwarder/reading/RULES.md). Unlike the intake, it goes by what it remembers of recent records. Threads: any.
#pragma once

#include <cstdint>
#include <mutex>
#include <string_view>

#include "forwarder/reading/distinct_times.h"
#include "spool/due.h"

namespace holdfast {

// Times are nanoseconds since 1970, and `series` is a point's measurement and tags.
class SeriesTimes {
 public:
  // Before any other call: the payload or a header chooses among several series of one subject.
  void note_divided_subjects() { divides_subjects_ = true; }

  std::int64_t of_record(const DueRecord& record, std::string_view series) const;
  std::int64_t with_digits(const DueRecord& record, std::int64_t time_ns, bool is_exact, std::string_view series) const;

 private:
  bool divides_subjects_ = false;
  mutable std::mutex mutex_;
  mutable DistinctTimes times_;  // needs the mutex
};

}  // namespace holdfast
