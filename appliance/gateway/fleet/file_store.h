// The FleetStore of a gateway without NATS: a thread that writes and follows the fleet file.
#pragma once

#include <condition_variable>
#include <mutex>
#include <thread>

#include "appliance/gateway/fleet/fleet_file.h"
#include "appliance/gateway/fleet/fleet_store.h"
#include "appliance/gateway/fleet/store_problem.h"

namespace holdfast {

class FleetFileStore final : public FleetStore {
 public:
  FleetFileStore(const std::string& path, Log* log);

  void put(BucketWrite write) override;
  bool is_read() const override;
  bool is_loading() override { return !is_read(); }
  FleetEntry find(const std::string& fingerprint) const override;
  void wait_until_read(Nanoseconds limit) override;
  FleetView view(std::span<const FleetMember> members, Nanoseconds now) const override;
  std::optional<Alert> alert() const override { return problem_.alert(); }

 private:
  void run(const std::stop_token& stop);
  bool exchange(bool must_write);

  const std::string path_;
  FleetFile file_;
  StoreProblem problem_;

  mutable std::mutex mutex_;  // guards the next three members
  ContactQueue queue_;
  bool attempted_ = false;
  bool is_awaited_ = false;  // see BucketWrite::on_stored
  std::condition_variable_any changed_;
  std::jthread thread_;
};

}  // namespace holdfast
