// Logs expired and evicted records: one line for each cause, route and priority, with count and time range.
// While records keep being dropped, the time between lines grows to a minute. Threads: one at a time.
#pragma once

#include "appliance/base/log.h"
#include "appliance/service/custody.h"

namespace holdfast {

class DropLog {
 public:
  // All three outlive it.
  DropLog(const Config& config, const Custody& custody, Log& log) : config_(config), custody_(custody), log_(log) {}

  // Call about once a second.
  void tick(Nanoseconds now);
  // Logs the records that have not been logged yet, and returns whether there were any.
  bool flush();

 private:
  std::string subjects_of(const DroppedRecords& dropped) const;

  const Config& config_;
  const Custody& custody_;
  Log& log_;
  Nanoseconds pause_{0};
  Nanoseconds next_{0};
};

}  // namespace holdfast
