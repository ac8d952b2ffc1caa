// Shows a hub's refill requests in the fleet view and as an alert.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "appliance/gateway/refill/request_store.h"

namespace holdfast {

// `required` has the gateway's required targets.
void add_site_refills(FleetView& view, const RequestsBySite& all, std::span<const std::string> required);
// For a command. A refill from the hub's own spool, in `directory`, concerns every site.
Result<void> add_own_refills(FleetView& view, const std::string& directory, const std::string& hub);
std::optional<Alert> incomplete_refills_alert(const RequestsBySite& all);
// For a command. An empty `site` means all. Returns the alert that it has ended, if any.
Result<std::vector<Alert>> clear_incomplete_refills(const std::string& state_dir, const std::string& site);

}  // namespace holdfast
