// Scripted cases of a relay with keep_order: one order for all paths (D5), and final answers (D12).
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

void run_relay(std::uint64_t seed, Journal& journal);

}  // namespace holdfast::sim
