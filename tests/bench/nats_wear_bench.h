// The device writes of a NATS source and its edge server at one message a second, and the losses in a power cut.
#pragma once

#include "tests/bench/figures.h"

namespace holdfast {

// Needs root, and the servers in $HOLDFAST_NATS_2_10 and $HOLDFAST_NATS_NEWEST.
void measure_nats_source_wear(const Scale& scale);

}  // namespace holdfast
