// The alerts of one target: why its records do not move, and whether that is an outage or a fault (rule D7). Pure.
#pragma once

#include <string_view>
#include <vector>

#include "appliance/service/status/appliance_status.h"

namespace holdfast {

void add_target_alerts(const ApplianceStatus& status, const TargetView& target, std::vector<Alert>& out);

// `text` names the columns, and ends in the remedy.
Alert unfilled_columns_alert(const std::string& target, const std::string& text);

// Whether the alert says that records do not reach the target.
bool stops_delivery(const Alert& alert);

// Whether a record's failures are more than an outage: the target accepts other records, its retries have used up
// their share of the budget, or the code is that of a fault.
bool needs_operator(const FailingRecord& record);

// What the spool holds for the target; all zeros if it does not know the target.
const TargetStatus& queue_of(const ApplianceStatus& status, const ForwarderStatus& target);

// Whether a target's records wait because too little is left of this uplink's budget.
bool lacks_budget(const LinkStatus& link, const UplinkStatus& uplink);

// Those that the target lists.
std::vector<const UplinkStatus*> uplinks_of(const ApplianceStatus& status, const ForwarderStatus& target);

}  // namespace holdfast
