// `holdfast demo --gateway`: delivers the same backlog directly and through a gateway, and compares the bytes.
#pragma once

#include <string>

#include "appliance/cli/demo/demo.h"
#include "appliance/cli/demo/demo_run.h"

namespace holdfast {

// Returns whether every reading arrived both ways. Everything that it starts has ended by then.
bool run_gateway_demo(const DemoOptions& options, const std::string& nats_server, const DemoRun& run);

}  // namespace holdfast
