#include "appliance/gateway/refill/loss_refills.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/service/refill/refill_rules.h"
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

}  // namespace holdfast
