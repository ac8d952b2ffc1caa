// Scripted cases that the random scenarios cannot reach: thousands of held subjects, a hub's sites, a gateway's several
// targets, and gathered objects. The seed chooses the script, its sizes and its times.
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

void run_script(std::uint64_t seed, Journal& journal);

}  // namespace holdfast::sim
