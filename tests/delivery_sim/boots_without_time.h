// A scripted case: a device without a clock spends its budget, and then boots many times. Only its gateway knows when
// the budget renews (D1), and the requests for the time must have a bounded cost (D4).
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

void run_boots_without_time(std::uint64_t seed, Journal& journal);

}  // namespace holdfast::sim
