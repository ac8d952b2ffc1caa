// A gateway's part in the fleet view: it records contacts in the bucket, and follows what all gateways record there.
//
// It has its own threads and connections. No call but the destructor waits for the network. Threads: any.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>

#include "appliance/base/log.h"
#include "appliance/fleet/fleet_view.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

class FleetRecorder;
class FleetMonitor;

// The code of the alert that FleetService::problem() describes.
inline constexpr const char* kFleetBucketAlert = "fleet_bucket";
// The page and the metrics show so many devices.
inline constexpr std::size_t kWorstDevices = 40;

struct FleetOptions {
  std::optional<NatsOptions> server;  // empty: there is no bucket
  std::string bucket;
  bool follow = true;  // false if nothing calls view(), as without [web]
};

class FleetService {
 public:
  // Logs when a problem begins and ends. `log` outlives it.
  FleetService(const FleetOptions& options, Log& log);
  // Takes up to two seconds to write what is pending.
  ~FleetService();
  FleetService(const FleetService&) = delete;
  FleetService& operator=(const FleetService&) = delete;

  // Call for each authentic bundle whose site is the enrolled one, whether or not its records can be delivered.
  void note_bundle(const PublicKey& device, const std::string& site, const std::optional<DeviceHealth>& health);
  // Why the bucket cannot be written or read, and what to do. Empty if all is well.
  std::string problem() const;
  // The totals and the worst devices. It ranks all members on each call.
  FleetView view(std::span<const FleetMember> members) const;

 private:
  std::unique_ptr<FleetRecorder> recorder_;  // null without a server
  std::unique_ptr<FleetMonitor> monitor_;    // null unless it follows
};

}  // namespace holdfast
