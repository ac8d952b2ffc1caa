// Start time and memory of the real program with a backlog in files.
#pragma once

#include <cstdint>
#include <string>

#include "tests/support/appliance.h"
#include "tests/support/servers/nats_server.h"

namespace holdfast {

// Reports rss_<suffix>, with the hub down, and restart_<suffix>, the time until the hub has its first message.
void measure_start(Appliance& box, NatsServer& hub, std::uint64_t records, const std::string& suffix,
                   double limit_seconds);

}  // namespace holdfast
