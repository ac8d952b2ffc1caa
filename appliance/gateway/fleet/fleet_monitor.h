// Keeps a copy of the fleet bucket up to date, on a thread of its own. Threads: any.
#pragma once

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "appliance/gateway/fleet/bucket_session.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "appliance/gateway/fleet/store_problem.h"

namespace holdfast {

// Reads the whole fleet bucket in one stream of messages, and then follows its changes.
//
// Threads: any, except that the owner destroys it when no call is in progress.
class FleetReader {
 public:
  // Returns when it has every value. `not_found` if there is no bucket; otherwise `unavailable`.
  static Result<std::unique_ptr<FleetReader>> open(const NatsOptions& server, const std::string& bucket,
                                                   const std::stop_token& stop = {});

  // Fails once it no longer follows the bucket. It keeps the values that it has.
  Result<void> check() const;
  FleetView view(std::span<const FleetMember> members, Nanoseconds now) const;
  FleetEntry find(const std::string& fingerprint) const;

 private:
  FleetReader() = default;
  static Result<std::unique_ptr<FleetReader>> try_open(const NatsOptions& server, const std::string& bucket,
                                                       const std::stop_token& stop);
  void receive(const NatsMessage& message, NatsConnection& connection, std::string_view key_prefix);
  bool has_caught_up(std::uint64_t pending);
  void refused(const std::string& subject);
  Result<void> wait_until_complete();

  mutable std::mutex mutex_;  // guards the members up to session_
  std::condition_variable changed_;
  FleetEntries entries_;
  std::uint64_t received_ = 0;
  std::uint64_t announced_ = 0;  // values in the bucket at first, by the server's count
  std::uint64_t pending_ = 0;    // after the previous value, likewise
  bool complete_ = false;
  std::string failure_;
  Nanoseconds heard_at_{0};

  std::unique_ptr<BucketSession> session_;  // last, because its callbacks use the other members
};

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
