// A target may return a subject's newest record unsent, because an earlier one has just failed (D14 in
// forwarder/delivery/RULES.md).
#pragma once

#include <utility>

#include "forwarder/outcome.h"

namespace holdfast {

// While it is active, this thread's calls of Target::deliver() come from a caller that retries each record separately.
// Any other caller would lose a record that is returned, or send it behind the same failure each time.
class RetryingCaller {
 public:
  explicit RetryingCaller(bool retries) : previous_(std::exchange(current(), retries)) {}
  ~RetryingCaller() { current() = previous_; }
  RetryingCaller(const RetryingCaller&) = delete;
  RetryingCaller& operator=(const RetryingCaller&) = delete;

  static bool is_active() { return current(); }

 private:
  static bool& current() {
    thread_local bool retries = false;
    return retries;
  }

  const bool previous_;
};

// `code` is that of the earlier record's failure. The retry is harmless, because it says nothing about this record.
inline Outcome returned_behind(const char* code) {
  Outcome outcome = retry(code);
  outcome.harmless = true;
  return outcome;
}

// With several faults, another of a gateway's targets may have been sent the record.
inline bool was_returned(const Outcome& outcome) {
  return outcome.kind == OutcomeKind::retry && outcome.harmless && outcome.hub_faults.size() <= 1;
}

}  // namespace holdfast
