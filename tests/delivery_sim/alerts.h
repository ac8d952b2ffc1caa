// Asks the appliance's real alerts about one target.
#pragma once

#include "forwarder/delivery/state/forwarder_status.h"
#include "tests/delivery_sim/world.h"

namespace holdfast::sim {

// The codes of the alerts about the target and its uplink, each followed by a blank.
std::string alert_codes(const World& world, std::size_t target, const ForwarderStatus& forwarder);

}  // namespace holdfast::sim
