// Shows a hub's refill requests in the fleet view and as an alert.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/gateway/fleet/fleet_view.h"
#include "appliance/gateway/refill/request_store.h"
#include "appliance/gateway/refill/site_requests.h"

namespace holdfast {

// The refills with which a hub fills its own gaps (RULES.md, K7 and K8). Pure; times are since 1970.

// All of a device's unaccounted records that are not cleared.
struct UnaccountedLoss {
  RefillPeriod period;
  std::uint64_t records = 0;
  Nanoseconds noticed{0};  // the latest of them
};
std::optional<UnaccountedLoss> unaccounted_loss(const SiteBalance& balance);

// K7. Does nothing for a loss that `site` has seen. Each of the `groups` of targets gets a request, unless it is empty.
void request_lost_period(SiteRequests& site, const FleetRow& row, const std::vector<std::vector<std::string>>& groups,
                         Nanoseconds now);

// K8. A clause that says what keeps the loss from ending; empty if nothing does.
std::string what_remains(const SiteRequests& site, const UnaccountedLoss& loss, std::span<const std::string> required);

// `required` has the gateway's required targets.
void add_site_refills(FleetView& view, const RequestsBySite& all, std::span<const std::string> required);
// For a command. A refill from the hub's own spool, in `directory`, concerns every site.
Result<void> add_own_refills(FleetView& view, const std::string& directory, const std::string& hub);
std::optional<Alert> incomplete_refills_alert(const RequestsBySite& all);
// For a command. An empty `site` means all. Returns the alert that it has ended, if any.
Result<std::vector<Alert>> clear_incomplete_refills(const std::string& state_dir, const std::string& site);

}  // namespace holdfast
