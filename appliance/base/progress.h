// Whether a loop still gets anywhere: each of its steps says how long it may take, and the watchdog asks who is
// overdue.
//
// Time is steady_clock's, which stands still while the machine is suspended: a box that slept an hour has hung nowhere.
// Threads: one begins and ends, any asks.
#pragma once

#include <atomic>
#include <chrono>

#include "spool/base/clock.h"

namespace holdfast {

// Of a step that syncs: a worn-out card can take minutes, and still succeed.
inline constexpr Nanoseconds kSyncBound = std::chrono::minutes(10);

class Progress {
 public:
  // What is done next is over within `bound`.
  void begin(Nanoseconds bound) { deadline_.store(now() + bound, std::memory_order_relaxed); }
  // At rest: nothing is under way that could hang.
  void end() { deadline_.store(kAtRest, std::memory_order_relaxed); }
  bool overdue(Nanoseconds now) const { return now > deadline_.load(std::memory_order_relaxed); }

  static Nanoseconds now() { return std::chrono::steady_clock::now().time_since_epoch(); }

 private:
  static constexpr Nanoseconds kAtRest = Nanoseconds::max();
  std::atomic<Nanoseconds> deadline_{kAtRest};
};

}  // namespace holdfast
