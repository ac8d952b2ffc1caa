// Connects a gateway's configuration, devices and bundles to the fleet view, for the gateway and for `unload`.
#pragma once

#include <span>
#include <vector>

#include "appliance/config/gateway_config.h"
#include "appliance/fleet/fleet_service.h"
#include "appliance/gateway/authenticator.h"

namespace holdfast {

FleetOptions fleet_options(const GatewayConfig& config);
FleetOptions unload_fleet_options(const GatewayConfig& config);
std::vector<FleetMember> fleet_members(const DeviceTable& table, const FleetConfig& config);

// Before its records are delivered.
void note_arrived(FleetService& fleet, const AuthenticBundle& bundle);
void note_unloaded(FleetService& fleet, const AuthenticBundle& bundle);
// `outcomes` has one entry for each record.
void note_concluded(FleetService& fleet, const AuthenticBundle& bundle, std::span<const Outcome> outcomes);
// Does nothing unless the message names an enrolled device.
void note_refused(FleetService& fleet, const Authenticator& authenticator, const RefusedBundle& refused);

}  // namespace holdfast
