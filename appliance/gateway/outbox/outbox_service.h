// A running gateway's use of the outbox: it answers devices, and has a thread that removes what is no longer needed.
//
// Threads: any, but answer() from one. Calls may wait for the disk. The clock outlives it.
#pragma once

#include <mutex>

#include "appliance/base/worker.h"
#include "appliance/gateway/outbox/outbox_summary.h"
#include "forwarder/bundle/downlink_request.h"

namespace holdfast {

class OutboxService {
 public:
  OutboxService(const std::string& state_dir, const Clock& clock);
  ~OutboxService();
  OutboxService(const OutboxService&) = delete;
  OutboxService& operator=(const OutboxService&) = delete;

  // The encoded OutboxAnswer. What it says is durable.
  Bytes answer(const std::string& site, const DownlinkRequest& request);
  std::vector<Alert> alerts(const OutboxSummary::IsEnrolled& is_enrolled);
  void add_to(FleetView& view);

 private:
  void refresh();  // needs the mutex
  Nanoseconds tidy();

  const std::string state_dir_;
  const Clock& clock_;
  bool was_locked_ = false;  // at the last answer

  std::mutex mutex_;  // guards the next three
  OutboxSummary summary_;
  Nanoseconds refresh_at_{0};
  bool needs_tidying_ = true;
  std::mutex error_mutex_;  // guards the next two, so that an answer never waits for a refresh
  std::string error_;       // of a request, until one has changed the outbox
  Nanoseconds error_until_{0};

  Worker worker_;
};

}  // namespace holdfast
