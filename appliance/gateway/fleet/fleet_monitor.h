// Keeps a copy of the fleet bucket up to date, on a thread of its own. Threads: any.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <thread>

#include "appliance/gateway/fleet/fleet_reader.h"
#include "appliance/gateway/fleet/store_problem.h"

namespace holdfast {

class FleetMonitor {
 public:
  // Unless `alerts` is set, it fails silently.
  FleetMonitor(NatsOptions server, std::string bucket, bool alerts, Log* log);

  FleetView view(std::span<const FleetMember> members, Nanoseconds now) const;
  // Empty until the bucket has been read.
  FleetEntry find(const std::string& fingerprint) const;
  // Empty once it has been read.
  std::optional<unsigned> failures_before_first_read() const;
  // Returns when the first attempt to read is over, or after `limit`. No other call waits for the network.
  void wait_for_attempt(Nanoseconds limit);
  std::optional<Alert> alert() const { return problem_.alert(); }

 private:
  void run(const std::stop_token& stop);
  void pause(const std::stop_token& stop, Nanoseconds time);

  const NatsOptions server_;
  const std::string bucket_;
  const bool alerts_;
  StoreProblem problem_;

  mutable std::mutex mutex_;                   // guards the next two members
  std::shared_ptr<const FleetReader> reader_;  // the latest that read the whole bucket, even if it has failed since
  unsigned attempts_ = 0;                      // until the first that succeeded
  std::condition_variable_any changed_;
  std::jthread thread_;
};

}  // namespace holdfast
