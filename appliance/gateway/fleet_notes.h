// Connects a gateway's configuration, devices and bundles to the fleet view, for the gateway and for `unload`.
#pragma once

#include <span>
#include <vector>

#include "appliance/gateway/devices/authenticator.h"
#include "appliance/gateway/fleet/fleet_service.h"
#include "appliance/gateway/parts/part_cache.h"
#include "appliance/gateway/transport/request_server.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

FleetOptions fleet_options(const GatewayConfig& config);
FleetOptions unload_fleet_options(const GatewayConfig& config);
std::vector<FleetMember> fleet_members(const DeviceTable& table, const FleetConfig& config);
// While NATS fails as a transport, that is the likely cause of a failing bucket, and its alert has the remedy.
Alert fleet_store_alert(Alert alert, std::span<const RequestServer::State> transports);
// Parts are not awaited from a key that is no longer enrolled, or from a device that has made contact since their
// last message and has nothing queued. `view` has all rows, and outlives the result.
PartCache::IsAwaited awaited_parts(const FleetView& view);

// Before its records are delivered.
void note_arrived(FleetService& fleet, const AuthenticBundle& bundle);
void note_unloaded(FleetService& fleet, const AuthenticBundle& bundle);
// `outcomes` has one entry for each record. A stateless gateway adds its checkpoint to them.
void note_concluded(FleetService& fleet, const AuthenticBundle& bundle, std::span<Outcome> outcomes);
// Does nothing unless the message names an enrolled device.
void note_refused(FleetService& fleet, const Authenticator& authenticator, const RefusedBundle& refused);

}  // namespace holdfast
