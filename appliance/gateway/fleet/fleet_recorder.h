// Writes contacts to the fleet bucket on a thread of its own, and keeps trying while the bucket is unavailable.
//
// Threads: any. Only the destructor waits for the network.
#pragma once

#include <condition_variable>
#include <mutex>
#include <thread>

#include "appliance/gateway/fleet/bucket_writer.h"
#include "appliance/gateway/fleet/store_problem.h"

namespace holdfast {

class FleetRecorder {
 public:
  FleetRecorder(NatsOptions server, std::string bucket, Log* log);
  // Waits up to two seconds for pending writes, unless writing fails.
  ~FleetRecorder();
  FleetRecorder(const FleetRecorder&) = delete;
  FleetRecorder& operator=(const FleetRecorder&) = delete;

  void add(BucketWrite write);
  std::optional<Alert> alert() const { return problem_.alert(); }

 private:
  void run(const std::stop_token& stop);
  Error write_until_failure(const std::stop_token& stop);

  const NatsOptions server_;
  const std::string bucket_;
  StoreProblem problem_;

  std::mutex mutex_;  // guards the next four members
  ContactQueue queue_;
  bool writing_ = false;
  bool is_awaited_ = false;  // see BucketWrite::on_stored
  unsigned failures_ = 0;    // in a row
  std::condition_variable_any changed_;
  std::jthread thread_;
};

}  // namespace holdfast
