// Commands from the hub for an application that fails in many ways, among readings and across restarts. Checks rules
// M4 and M10 of appliance/gateway/outbox/RULES.md, and reports them as D1, D4, D5 and D6.
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

void run_hub_commands(std::uint64_t seed, Journal& journal);

}  // namespace holdfast::sim
