// The status in the Prometheus text format. Labels hold only configured names and fixed codes.
// docs/reference/metrics.md lists every metric. Pure.
#pragma once

#include <string>

#include "appliance/service/web/health.h"

namespace holdfast {

std::string render_metrics(const ApplianceStatus& status, const HealthReport& report);

}  // namespace holdfast
