#include "appliance/balance/site_balance.h"

#include <algorithm>

namespace holdfast {
namespace {

bool has_returned(const SiteLoss& loss, KnownHubs hubs) {
  return loss.kind == LossKind::absent_hub &&
         std::ranges::any_of(hubs, [&](const HubEntry& hub) { return hub.hub == loss.id && hub.at > loss.until; });
}

void add_unique(std::vector<std::string>& codes, std::string_view code) {
  if (std::ranges::count(codes, code) == 0) codes.emplace_back(code);
}

}  // namespace

bool is_absent(std::uint32_t hub, const BalanceEntry& entry, KnownHubs hubs) {
  return std::ranges::any_of(entry.losses, [&](const SiteLoss& loss) {
    return loss.kind == LossKind::absent_hub && loss.id == hub && !has_returned(loss, hubs);
  });
}

Nanoseconds complete_until(const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs) {
  if (bound == nullptr) return Nanoseconds(0);
  const auto is_counted = [&](const HubMark& mark) {
    const HubEntry* hub = entry.find_hub(mark.hub);
    return (hub != nullptr && hub->covers(mark)) || is_absent(mark.hub, entry, hubs);
  };
  Nanoseconds until = bound->earlier;
  if (std::ranges::all_of(bound->marks, is_counted)) until = std::max(until, bound->until);
  for (const HubEntry& hub : entry.hubs) {
    if (hub.holdings.oldest && !is_absent(hub.hub, entry, hubs)) until = std::min(until, *hub.holdings.oldest);
  }
  return std::chrono::floor<std::chrono::seconds>(until);
}

SiteBalance site_balance(const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs) {
  SiteBalance balance;
  if (const Nanoseconds until = complete_until(bound, entry, hubs); until > Nanoseconds(0))
    balance.complete_until = until;
  const auto add = [&](const SiteLosses& losses) {
    for (const SiteLoss& loss : losses) {
      const bool is_loss = loss.records > 0 || loss.group() == LossGroup::uncounted;
      if (is_loss && !is_cleared(loss, entry.cleared) && !has_returned(loss, hubs)) balance.losses.push_back(loss);
    }
  };
  add(entry.losses);
  for (const HubEntry& hub : entry.hubs) {
    add(hub.losses);
    if (is_absent(hub.hub, entry, hubs)) continue;
    balance.hub_waiting += hub.holdings.waiting;
    balance.hub_quarantined += hub.holdings.quarantined;
  }
  const auto known = [&](LossGroup group) {
    const std::uint64_t records = balance.records(group);
    return bound != nullptr || records > 0 ? std::optional(records) : std::nullopt;
  };
  balance.gone = known(LossGroup::gone);
  balance.unaccounted = known(LossGroup::unaccounted);
  balance.untrusted_times = balance.records(LossGroup::untrusted_times);
  return balance;
}

std::uint64_t SiteBalance::records(LossGroup group) const {
  std::uint64_t sum = 0;
  for (const SiteLoss& loss : losses) sum += loss.group() == group ? loss.records : 0;
  return sum;
}

std::vector<std::string> SiteBalance::loss_codes() const {
  std::vector<std::string> codes;
  for (const SiteLoss& loss : losses) {
    if (loss.kind == LossKind::former_spool) add_unique(codes, kSpoolReplaced);
    if (loss.kind == LossKind::device_alert) add_unique(codes, loss.code);
  }
  return codes;
}

std::vector<std::string> SiteBalance::alert_codes() const {
  std::vector<std::string> codes;
  for (const LossGroup group : {LossGroup::unaccounted, LossGroup::gone, LossGroup::untrusted_times}) {
    if (records(group) > 0) codes.emplace_back(kLossGroupAlerts.at(static_cast<std::size_t>(group)));
  }
  return codes;
}

}  // namespace holdfast
