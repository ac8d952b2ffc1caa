// The sites' balances as JSON, alerts and words (docs/guides/fleet/balance.md). Pure.
#pragma once

#include <string>
#include <vector>

#include "appliance/gateway/fleet/fleet_view.h"

namespace holdfast {

// For a row of `holdfast fleet --json`, and for its totals.
void append_balance_fields(Json::Fields& fields, const FleetRow& row);
void append_balance_fields(Json::Fields& fields, const FleetTotals& totals);

// A clause for each group of losses, with its period: "gone: 50 records, accepted between ... and ...".
std::vector<std::string> loss_clauses(const SiteBalance& balance);
// Such as "refill for target db: sending, 40 of 100 sent".
std::string refill_clause(const RefillStatus& refill);
// What is lost or quarantined, at any time.
std::vector<std::string> missing_clauses(const FleetRow& row);
// Why the site is not complete until this time; empty if it is.
std::vector<std::string> incomplete_clauses(const FleetRow& row, Nanoseconds until);
// Why --allow-late does not excuse a late site, other than its age.
std::vector<std::string> unexcused_clauses(const FleetRow& row, Nanoseconds until);

// The loss alerts, which name the sites. `view` has all rows.
std::vector<Alert> balance_alerts(const FleetView& view);

}  // namespace holdfast
