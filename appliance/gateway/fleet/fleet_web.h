// The fleet and its sites' balances on a gateway's page and in its metrics. Pure.
#pragma once

#include <string>

#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/service/web/html.h"

namespace holdfast {

// The page shows so many devices.
inline constexpr std::size_t kWorstDevices = 40;
// So many have all metrics. Beyond them, a device has only its problem, so that a scrape stays within a few MiB.
inline constexpr std::size_t kMostDevicesWithMetrics = 2000;

// A <section> for the <main> of a page with kPageStyle. At most 32 KiB, whatever the devices report.
// Devices that only wait for the same targets share a row.
Html fleet_section(const FleetView& view, const AwaitedTargets& awaited = {});
// Whole metric families, named holdfast_fleet_*, in the Prometheus text format.
std::string fleet_metrics(const FleetView& view);

}  // namespace holdfast
