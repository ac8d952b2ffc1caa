#include "appliance/cli/commands/refill_sites.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "appliance/gateway/fleet_notes.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/gateway/refill/refill_targets.h"
#include "appliance/gateway/refill/request_store.h"
#include "appliance/service/config/config_sections.h"
#include "appliance/service/config/gateway_config.h"
#include "appliance/service/refill/refill_rules.h"
#include "appliance/service/terminal/terminal_text.h"
#include "forwarder/refill_claims.h"

namespace holdfast {
namespace {

// It claims no writer's name, which a starting gateway may be about to take.
Result<GatewayConfig> read_hub_config(const CommonOptions& options) {
  const auto text = read_config_text(options.config);
  LoadedGatewayConfig loaded =
      text ? parse_gateway_config(text->text, text->directory, {}) : load_gateway_config(options.config);
  if (!loaded.ok()) return Error{ErrorKind::invalid, options.config + " has errors; run `holdfast check`"};
  return std::move(loaded.config);
}

struct SiteHistories {
  std::set<std::string> keeping_nothing;
  Nanoseconds all_kept_since{0};  // of the others
};

// By their last reports. If the fleet view cannot be read, their next reports tell.
SiteHistories read_site_histories(const GatewayConfig& config, const DeviceTable& devices) {
  SiteHistories sites;
  const auto view = read_fleet_store(fleet_options(config).place, fleet_members(devices, config.fleet));
  if (!view) return sites;
  for (const FleetRow& row : view->rows) {
    if (!row.health) continue;
    if (!row.health->refill && !row.shares_site) sites.keeping_nothing.insert(row.site);
    if (const auto since = row.health->refill.value_or(RefillReport()).kept_since; since && !row.is_removed)
      sites.all_kept_since = std::max<Nanoseconds>(sites.all_kept_since, *since);
  }
  return sites;
}

// A stateless gateway gives a copy to every target of its route.
bool reaches_other_tables(const GatewayConfig& config, const std::string& name) {
  return !config.takes_custody && std::ranges::any_of(config.targets, [&](const TargetConfig& other) {
    const auto has_both = [&](const RouteConfig& route) {
      return std::ranges::count(route.targets, name) > 0 && std::ranges::count(route.targets, other.name) > 0;
    };
    return other.name != name && other.factory->schema() &&
           (config.routes.empty() || std::ranges::any_of(config.routes, has_both));
  });
}

Result<void> change_requests_as_owner(const std::string& state_dir, std::span<const std::string> sites,
                                      const RequestChange& change) {
  const OutboxOwnerScope owner(state_dir, kRequestsDirectory);
  if (!owner.result()) return owner.result().error();
  if (!sites.empty()) HOLDFAST_TRY(check_may_change_outbox(state_dir, kRequestsDirectory));
  return RequestStore(state_dir).change(sites, change);
}

Result<std::vector<RefillStatus>> stored_site_refills(const std::string& state_dir) {
  const OutboxOwnerScope owner(state_dir, kRequestsDirectory);
  if (!owner.result()) return owner.result().error();
  RequestsBySite all;
  HOLDFAST_TRY(RequestStore(state_dir).refresh(all));
  std::vector<RefillStatus> refills;
  for (auto& [site, stored] : all) {
    stored.site.forget_old(system_clock().wall().since_1970);
    for (const SiteRequest& request : stored.site.requests) refills.push_back(request.status(site));
  }
  return refills;
}

}  // namespace

Result<StartedSiteRefills> start_site_refills(const CommonOptions& options, const SiteRefillOrder& order) {
  const Result<GatewayConfig> config = read_hub_config(options);
  if (!config) return config.error();
  SiteRequest request{new_refill_id(order.replaces), {order.target}, order.period, order.allow_repeats};
  request.arrived_since = order.arrived_since;
  request.includes_dropped = order.includes_dropped;
  HOLDFAST_TRY(RefillTargets(*config).check(request));
  if (reaches_other_tables(*config, order.target)) request.id = keeping_claims(request.id);
  const Result<DeviceTable> devices = DeviceTable::read(config->devices);
  if (!devices) return devices.error();
  std::set<std::string> sites;
  for (const EnrolledDevice& device : devices->devices()) {
    if (site_matches(order.sites, device.site)) sites.insert(device.site);
  }
  if (sites.empty())
    return Error{ErrorKind::invalid, fmt::format("--site \"{}\" matches no enrolled site; `holdfast fleet` lists them",
                                                 escape_line(order.sites))};
  const SiteHistories histories = read_site_histories(*config, *devices);
  const std::set<std::string>& keeping_nothing = histories.keeping_nothing;
  StartedSiteRefills started;
  // The hub's own refill has no filter for sites, and repeats what the other devices send.
  const bool names_all =
      std::ranges::all_of(devices->devices(), [&](const auto& one) { return sites.contains(one.site); });
  const bool may_repeat =
      find_target(*config, order.target)->ignores_repeats || std::ranges::includes(keeping_nothing, sites);
  if (config->takes_custody && config->spool.keep_delivered > Nanoseconds(0) && names_all && may_repeat) {
    started.needs_hub =
        std::erase_if(sites, [&](const std::string& site) { return keeping_nothing.contains(site); }) > 0;
    if (histories.all_kept_since > order.arrived_since) started.all_kept_since = histories.all_kept_since;
  }
  const auto add = [&](const std::string& site, SiteRequests& stored) -> Result<void> {
    if (!stored.add(request))
      return Error{ErrorKind::invalid, fmt::format("site {} already has {} unfinished refills; cancel some, or wait",
                                                   site, kMostOpenRefills)};
    SiteRequest& added = stored.requests.back();
    if (keeping_nothing.contains(site)) added.give_up(kSiteKeepsNothing, system_clock().wall().since_1970);
    started.refills.push_back(added.status(site));
    return {};
  };
  HOLDFAST_TRY(change_requests_as_owner(config->state_dir, std::vector(sites.begin(), sites.end()), add));
  return started;
}

Result<std::vector<RefillStatus>> list_site_refills(const CommonOptions& options) {
  const Result<GatewayConfig> config = read_hub_config(options);
  return config ? stored_site_refills(config->state_dir) : config.error();
}

Result<std::vector<RefillStatus>> cancel_site_refills(const CommonOptions& options, RefillId id) {
  const Result<GatewayConfig> config = read_hub_config(options);
  if (!config) return config.error();
  const auto listed = stored_site_refills(config->state_dir);
  if (!listed) return listed.error();
  std::vector<std::string> sites;
  for (const RefillStatus& refill : *listed) {
    if (refill.id == id) sites.push_back(refill.site);
  }
  std::vector<RefillStatus> cancelled;
  const auto cancel = [&](const std::string& site, SiteRequests& stored) {
    for (SiteRequest& request : stored.requests) {
      if (request.id != id) continue;
      stored.cancel(request, system_clock().wall().since_1970);
      cancelled.push_back(request.status(site));
    }
    return Result<void>();
  };
  HOLDFAST_TRY(change_requests_as_owner(config->state_dir, sites, cancel));
  return cancelled;
}

}  // namespace holdfast
