// The key `point.time` of an HTTP target, which reads a point's time at delivery. Unlike a source's `time`, it keeps
// equal times apart only by what it remembers of recent records. Threads: any.
#pragma once

#include <cstdint>
#include <mutex>
#include <string_view>
#include <variant>

#include "forwarder/outcome.h"
#include "forwarder/reading/distinct_times.h"
#include "forwarder/reading/own_time.h"
#include "spool/due.h"

namespace holdfast {

class PointTimeKey {
 public:
  explicit PointTimeKey(TimeSyntax syntax);

  // The point's time in nanoseconds since 1970, or why the record has none. `text` is the key's value in the record,
  // and `series` the point's measurement and tags.
  std::variant<std::int64_t, Outcome> read(const DueRecord& record, std::string_view text,
                                           std::string_view series) const;

 private:
  std::int64_t with_digits(const DueRecord& record, const OwnTime& time, std::string_view series) const;

  const TimeSyntax syntax_;
  TimeSyntax unmarked_syntax_;
  mutable std::mutex mutex_;
  mutable DistinctTimes times_;  // needs the mutex
};

}  // namespace holdfast
