// `holdfast demo --web`: runs holdfast between a simulated sensor and a slow hub, and cuts the uplink again and again,
// so that the status page shows a backlog fill and drain. It needs no other program.
#pragma once

#include <cstdint>
#include <stop_token>
#include <string>

#include "appliance/demo/demo.h"
#include "spool/base/result.h"

namespace holdfast {

inline constexpr std::uint64_t kWebDemoMessages = 1'500;  // per outage by default: half a minute

// Fails if the options name an address for the page that cannot be used.
Result<void> check_web_demo_address(const DemoOptions& options);

// Runs in `directory` until `stop` is requested. False if it failed before that; the reason has then been printed.
bool run_web_demo(const DemoOptions& options, const std::string& directory, const std::stop_token& stop);

}  // namespace holdfast
