#include "appliance/gateway/refill/request_views.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/gateway/refill/loss_refills.h"
#include "appliance/service/refill/refill_file.h"
#include "appliance/service/status/loss_file.h"
#include "appliance/service/status/status_text.h"

namespace holdfast {

void add_site_refills(FleetView& view, const RequestsBySite& all, std::span<const std::string> required) {
  if (all.empty() || !view.known) return;
  std::set<std::string> with_row;
  for (const FleetRow& row : view.rows) with_row.insert(row.site);
  const auto is_shown = [](const SiteRequest& request) { return request.is_open() || request.raises_alert(); };
  for (const auto& [name, stored] : all) {
    if (with_row.contains(name) || std::ranges::none_of(stored.site.requests, is_shown)) continue;
    view.rows.emplace_back().site = name;
    view.rows.back().is_removed = true;
  }
  for (FleetRow& row : view.rows) {
    const auto found = all.find(row.site);
    if (found == all.end()) continue;
    const SiteRequests& site = found->second.site;
    for (const SiteRequest& request : site.requests) {
      if (is_shown(request)) row.refills.push_back(request.status(row.site));
    }
    if (const auto loss = unaccounted_loss(row.balance))
      row.balance.refill_remainder = what_remains(site, *loss, required);
    if (row.has_incomplete_refill()) row.state = std::min(row.state, FleetState::alert);
  }
  std::ranges::stable_partition(view.rows,
                                [](const FleetRow& row) { return row.has_loss() || row.has_incomplete_refill(); });
  view.totals = totals_of(view.rows);
}

Result<void> add_own_refills(FleetView& view, const std::string& directory, const std::string& hub) {
  const auto refills = read_refills(directory, hub);
  if (!refills) return refills.error();
  if (refills->empty()) return {};
  const auto files = open_posix_file_system(directory);
  if (!files) return files.error();
  const auto losses = (*files)->inspect(kLossFile) ? LossFile(**files).load().losses : std::vector<StoredLoss>();
  std::vector<RefillStatus> shown;
  std::map<std::string, RefillStatus> incomplete;  // the latest of each target, which the alert names
  for (const RefillStatus& refill : *refills) {
    if (refill.is_from_hub) continue;
    if (!has_ended(refill.state)) shown.push_back(refill);
    if (refill.state == RefillState::incomplete && !refill.is_only_too_early) incomplete[refill.targets.at(0)] = refill;
  }
  for (const auto& entry : incomplete) {
    const auto is_its_clear = [&](const StoredLoss& loss) {
      return !loss.active && loss.alert.code == kSiteRefillIncomplete && loss.alert.tally.series == entry.second.id;
    };
    if (std::ranges::none_of(losses, is_its_clear)) shown.push_back(entry.second);
  }
  for (FleetRow& row : view.rows) row.refills.insert(row.refills.end(), shown.begin(), shown.end());
  return {};
}

std::optional<Alert> incomplete_refills_alert(const RequestsBySite& all) {
  constexpr std::uint64_t kMostNamed = 3;
  std::string problem = "a refill could not bring back every record";
  std::uint64_t sites = 0;
  for (const auto& [name, stored] : all) {
    const auto found = std::ranges::find_if(stored.site.requests, &SiteRequest::raises_alert);
    if (found != stored.site.requests.end() && ++sites <= kMostNamed)
      problem += fmt::format(". Site {}: {}", name, found->gap);
  }
  if (sites == 0) return std::nullopt;
  if (sites > kMostNamed) problem += ". " + counted(sites - kMostNamed, "more site");
  return Alert{kSiteRefillIncomplete,
               "",
               problem,
               "see `holdfast refill list`, and replay the rest from an archive if you have one. `holdfast alert "
               "clear` at the gateway ends this alert",
               Health::attention,
               false,
               "the targets may still lack records of that period"};
}

Result<std::vector<Alert>> clear_incomplete_refills(const std::string& state_dir, const std::string& site) {
  const OutboxOwnerScope owner(state_dir, kRequestsDirectory);
  if (!owner.result()) return owner.result().error();
  const RequestStore store(state_dir);
  RequestsBySite all;
  HOLDFAST_TRY(store.refresh(all));
  std::erase_if(all, [&](const auto& entry) { return !site.empty() && entry.first != site; });
  std::optional<Alert> alert = incomplete_refills_alert(all);
  if (!alert) return std::vector<Alert>();
  HOLDFAST_TRY(check_may_change_outbox(state_dir, kRequestsDirectory));
  std::vector<std::string> sites;
  sites.reserve(all.size());
  for (const auto& entry : all) sites.push_back(entry.first);
  HOLDFAST_TRY(store.change(sites, [&](const std::string& name, SiteRequests& stored) {
    // One that has ended since then is not in the result.
    for (SiteRequest& request : stored.requests) {
      if (request.raises_alert() && std::ranges::count(all.at(name).site.requests, request) > 0)
        request.is_cleared = true;
    }
    return Result<void>();
  }));
  alert->action.clear();
  return std::vector{*std::move(alert)};
}

}  // namespace holdfast
