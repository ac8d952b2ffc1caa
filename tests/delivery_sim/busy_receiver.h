// Scripted backlogs behind a receiver that refuses requests at random, and behind a gateway whose target returns.
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

void run_busy_receiver(std::uint64_t seed, Journal& journal);

}  // namespace holdfast::sim
