// The sites' balances on the gateway's page and in its metrics. Pure.
#pragma once

#include "appliance/gateway/fleet/fleet_view.h"
#include "appliance/service/web/html.h"
#include "appliance/service/web/metric_set.h"

namespace holdfast {

// How far back the time lines reach. All have the same scale, and end now.
Nanoseconds time_line_span(const FleetView& view);
// Until when the whole fleet is complete, and the key to the time lines.
Html balance_summary(const FleetView& view, Nanoseconds span);
// A sentence for each loss.
Html balance_problems(const FleetRow& row);
Html balance_time_line(const FleetRow& row, Nanoseconds now, Nanoseconds span);
// The same in words.
std::string time_line_text(const FleetRow& row, Nanoseconds now);

void add_balance_metrics(MetricSet& out, const FleetView& view);
// A count that is zero or unknown has no sample.
void add_balance_metrics(MetricSet& out, const FleetRow& row, const MetricLabels& labels, Nanoseconds now);

}  // namespace holdfast
