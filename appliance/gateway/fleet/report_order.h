// Decides which of a device's reports is the newer one. Sticks arrive in any order, and devices have wrong clocks, so
// the counters in the reports decide wherever they can. Pure.
#pragma once

#include <cstdint>

#include "appliance/gateway/fleet/fleet_entry.h"

namespace holdfast {

enum class ReportAge : std::uint8_t { older, same, newer };

// The age of `arrived` relative to `stored`.
ReportAge compare_reports(const FleetContact& arrived, const FleetContact& stored);

}  // namespace holdfast
