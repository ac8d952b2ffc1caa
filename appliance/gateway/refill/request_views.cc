#include "appliance/gateway/refill/request_views.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/gateway/outbox/outbox_directory.h"
#include "appliance/service/refill/refill_file.h"
#include "appliance/service/refill/refill_rules.h"
#include "appliance/service/status/loss_file.h"
#include "appliance/service/status/status_text.h"

namespace holdfast {
namespace {

// A loss keeps growing while the device also uses a hub with another fleet view.
constexpr std::ptrdiff_t kMostRequestsForOneLoss = 3;

bool covers_loss(const SiteRequest& request, const UnaccountedLoss& loss) {
  return request.after_loss >= loss.noticed && request.period.since <= loss.period.since &&
         request.period.until >= loss.period.until;
}

}  // namespace

std::optional<UnaccountedLoss> unaccounted_loss(const SiteBalance& balance) {
  UnaccountedLoss all{{Nanoseconds::max(), Nanoseconds(0)}};
  for (const SiteLoss& loss : balance.losses) {
    if (loss.group() != LossGroup::unaccounted) continue;
    // The hub's clock may have been set back between the two times.
    all.period = {std::min({all.period.since, loss.from, loss.until}), std::max(all.period.until, loss.until)};
    all.records += loss.records;
    all.noticed = std::max(all.noticed, loss.noticed);
  }
  return all.records > 0 ? std::optional(all) : std::nullopt;
}

void request_lost_period(SiteRequests& site, const FleetRow& row, const std::vector<std::vector<std::string>>& groups,
                         Nanoseconds now) {
  const std::optional<UnaccountedLoss> loss = unaccounted_loss(row.balance);
  if (!loss || loss->noticed <= site.seen_loss || !row.health || !row.health->refill || !row.health->totals) return;
  site.seen_loss = loss->noticed;
  // The records have the times of the device's clock, which may be ahead.
  RefillPeriod period = loss->period;
  period.until = std::max<Nanoseconds>(period.until, row.health->totals->made_at + std::chrono::seconds(1));
  for (SiteRequest& request : site.requests) {
    if (!request.is_open()) continue;
    if (request.attempt.spool != 0) site.restart(request, now);  // its copies may be among the lost records
    request.after_loss = loss->noticed;
    if (!request.is_automatic || !request.is_open()) continue;
    request.period = {std::min(request.period.since, period.since), std::max(request.period.until, period.until)};
  }
  for (const std::vector<std::string>& targets : groups) {
    std::ptrdiff_t earlier = 0;
    bool is_open = false;
    for (const SiteRequest& request : site.requests) {
      if (!request.is_automatic || request.targets != targets) continue;
      is_open = is_open || request.is_open();
      if (request.period.since == period.since) ++earlier;
    }
    if (!is_open && !targets.empty() && earlier < kMostRequestsForOneLoss)
      site.add({.id = new_refill_id(), .targets = targets, .period = period, .is_automatic = true});
  }
}

std::string what_remains(const SiteRequests& site, const UnaccountedLoss& loss, std::span<const std::string> required) {
  std::vector<std::string> lacking(required.begin(), required.end());
  std::string cause = "no refill covers that period";
  bool has_any = false;
  for (const SiteRequest& request : site.requests) {
    if (!covers_loss(request, loss)) continue;
    if (request.state != RefillState::done) {
      cause = fmt::format("the refill is {}", refill_state_name(request.state));
    } else if (request.attempt.sent < loss.records) {
      cause = "the refill has found only " + counted(request.attempt.sent, "record");
    } else {
      for (const std::string& target : request.targets) std::erase(lacking, target);
      cause = "the others have been refilled";
      has_any = true;
    }
  }
  if (lacking.empty()) return has_any ? "" : cause;
  return fmt::format("they may be missing at {}: {}", targets_text(lacking), cause);
}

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
