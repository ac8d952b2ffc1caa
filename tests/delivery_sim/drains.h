// Scripted drains after an outage: the last state of each subject (D14), and the pace towards a broker (D15).
#pragma once

#include "tests/delivery_sim/journal.h"

namespace holdfast::sim {

void run_drains(std::uint64_t seed, Journal& journal);

}  // namespace holdfast::sim
