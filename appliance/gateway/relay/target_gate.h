// Predicts whether a gateway's target would refuse any record now, so that devices need not upload one to find out.
//
// A failure closes the gate. It opens when a contact succeeds after failed ones. A contact cannot show every fault and
// may itself be wrong, so the gate also opens after a wait, and stays open until the next attempt fails.
//
// Threads: any. Times are monotonic.
#pragma once

#include <mutex>
#include <optional>

#include "forwarder/outcome.h"

namespace holdfast {

class TargetGate {
 public:
  // An attempt has shown no failure of the whole target.
  void note_success();
  // `is_general`: the failure cannot have been caused by one device's records.
  void note_failure(const Outcome& hold, bool is_general, Nanoseconds now);
  void note_contact();
  void note_failed_contact(const Outcome& hold, Nanoseconds now);

  // The outcome that a record would get; empty if an attempt is worthwhile.
  std::optional<Outcome> hold(Nanoseconds now) const;

 private:
  mutable std::mutex mutex_;
  Outcome hold_;
  Nanoseconds opens_at_{0};
  unsigned failures_ = 0;  // attempts in a row
  bool is_unreachable_ = false;
};

}  // namespace holdfast
