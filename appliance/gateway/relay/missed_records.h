// Counts the records that optional targets will never get. It outlives the targets that a reload replaces or removes.
// Threads: any.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <string>

namespace holdfast {

using MissedByTarget = std::map<std::string, std::uint64_t>;

class MissedRecords {
 public:
  void add(const std::string& target, std::uint64_t records) {
    const std::lock_guard lock(mutex_);
    totals_[target] += records;
  }
  MissedByTarget totals() const {
    const std::lock_guard lock(mutex_);
    return totals_;
  }

 private:
  mutable std::mutex mutex_;
  MissedByTarget totals_;
};

}  // namespace holdfast
