#include "appliance/fleet/fleet_service.h"

#include "appliance/fleet/fleet_monitor.h"
#include "appliance/fleet/fleet_recorder.h"

namespace holdfast {

FleetService::FleetService(const FleetOptions& options, Log& log) {
  if (!options.server) return;
  recorder_ = std::make_unique<FleetRecorder>(*options.server, options.bucket, log);
  if (options.follow) monitor_ = std::make_unique<FleetMonitor>(*options.server, options.bucket, log);
}

FleetService::~FleetService() = default;

void FleetService::note_bundle(const PublicKey& device, const std::string& site,
                               const std::optional<DeviceHealth>& health) {
  if (recorder_) recorder_->add(device.fingerprint(), {site, system_clock().wall().since_1970, health});
}

std::string FleetService::problem() const {
  std::string text = recorder_ ? recorder_->problem() : "";
  return text.empty() && monitor_ ? monitor_->problem() : text;
}

FleetView FleetService::view(std::span<const FleetMember> members) const {
  const Nanoseconds now = system_clock().wall().since_1970;
  return monitor_ ? monitor_->view(members, now, kWorstDevices) : unknown_fleet_view(members.size(), now);
}

}  // namespace holdfast
