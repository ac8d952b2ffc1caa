// Which sources can take which routes: the key `sources`, and rule M7 for messages from the hub. Pure.
#pragma once

#include "appliance/config/config.h"
#include "appliance/intake/router.h"

namespace holdfast {

// Null if the device takes no messages from a hub.
const SourceConfig* find_hub_source(const Config& config);

bool is_open_to(const RouteConfig& route, const SourceConfig& source);
// The same for a router.
SourceFilter source_filter(const Config& config, const RouteConfig& route);

void check_route_sources(const Config& config, Findings& findings);

}  // namespace holdfast
