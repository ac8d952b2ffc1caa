// `[spool] requeue_every`: requeues rejected and unrouted records in rounds, as far as the budgets allow (D4).
//
// <state_dir>/requeue.state is a JSON object with the running time since the last round, and what each uplink has paid
// in its period. It is replaced by a rename. Without it, both start at zero, so only a failed sync is an error.
//
// Threads: one at a time. The configuration, the custody and the log outlive it. Times are monotonic.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>

#include "appliance/base/log.h"
#include "appliance/service/custody.h"

namespace holdfast {

inline constexpr const char* kRequeueFile = "requeue.state";

class PeriodicRequeue {
 public:
  // As Deliveries::uplink_of.
  using UplinkOf = std::function<std::string(std::size_t target)>;

  // Reads the file, and charges the uplinks with what earlier runs have paid.
  PeriodicRequeue(const Config& config, const Custody& custody, Log& log, Nanoseconds now);

  // Requeues a few records if a round is due. Returns the pause until the next step, at most `longest_pause`.
  Result<Nanoseconds> step(Nanoseconds now, Nanoseconds longest_pause, const UplinkOf& uplink_of);
  // Call before the spool is closed.
  Result<void> save();

 private:
  struct Round {
    Sequence after = 0, end = 0;  // `end` is 0 between rounds
    std::uint64_t requeued = 0, over_budget = 0;
    std::set<TargetNumber> connected;  // their connections are paid
  };

  Result<void> continue_round(const UplinkOf& uplink_of);
  bool pay(std::uint64_t bytes, std::span<const TargetNumber> targets, std::span<const std::string> current_uplinks);

  const Config& config_;
  const Custody& custody_;
  Log& log_;
  const Nanoseconds began_;
  Nanoseconds stepped_at_, saved_at_;
  Nanoseconds waited_{0}, saved_wait_{0};
  std::map<std::string, RetryCharge> paid_;  // by uplink
  bool has_unsaved_payment_ = false;
  Round round_;
};

}  // namespace holdfast
