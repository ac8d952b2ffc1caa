// A device that fetches messages from its hub while it uploads, with the real forwarder and uplink accounting. Checks
// rules M5 and M9 of appliance/gateway/outbox/RULES.md, and reports them as D1, D2 and D4.
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

void run_downloads(std::uint64_t seed, Journal& journal);

}  // namespace holdfast::sim
