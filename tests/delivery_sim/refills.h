// A device that refills its hub while new records arrive, with the real sender, forwarder and uplink accounting. Checks
// rule K5 of appliance/service/refill/RULES.md, and reports it as D1, D2, D4 and D8.
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

void run_refill(std::uint64_t seed, Journal& journal);

}  // namespace holdfast::sim
