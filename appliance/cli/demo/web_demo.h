// `holdfast demo --web`: runs holdfast between a simulated sensor and a slow hub, and cuts the uplink again and again,
// so that the status page shows a backlog fill and drain. It needs no other program.
#pragma once

#include <cstdint>

#include "appliance/cli/demo/demo.h"
#include "appliance/cli/demo/demo_run.h"
#include "spool/base/result.h"

namespace holdfast {

inline constexpr std::uint64_t kWebDemoMessages = 1'500;  // per outage by default: half a minute

// Fails if the options name an address for the page that cannot be used.
Result<void> check_web_demo_address(const DemoOptions& options);

// Runs until it is stopped. False if it failed before that; the reason has then been printed.
bool run_web_demo(const DemoOptions& options, const DemoRun& run);

}  // namespace holdfast
