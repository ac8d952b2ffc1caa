// CPU time and peak memory of the whole program while it drains small records in batches to an HTTP server.
#pragma once

#include "tests/bench/figures.h"

namespace holdfast {

void measure_drain_cpu(const Scale& scale);

}  // namespace holdfast
