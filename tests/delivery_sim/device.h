// Runs one scenario: starts and stops the real forwarders and uplinks as the appliance does, and applies the events.
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

// The same scenario always gives the same journal.
void simulate(const Scenario& scenario, Journal& journal);

}  // namespace holdfast::sim
