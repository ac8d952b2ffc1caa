#include "appliance/gateway/balance/site_balance.h"

#include <algorithm>

namespace holdfast {
namespace {

// A position is a time, so that it also orders the checkpoints of gateways that share a view.
constexpr Nanoseconds kCheckpointTick = std::chrono::milliseconds(100);
constexpr std::uint64_t kLastCheckpoint = INT64_MAX / 2 / kCheckpointTick.count();

template <typename Test>
bool any_checkpoint(KnownHubs hubs, const Test& test) {
  return std::ranges::any_of(hubs, [&](const HubEntry& hub) { return !hub.marks.empty() && test(hub.marks.front()); });
}

bool has_checkpoint(KnownHubs hubs, std::uint64_t run, std::uint64_t position) {
  return any_checkpoint(hubs, [&](const HubMark& known) { return run_id(known) == run && known.position >= position; });
}

template <typename Entry, typename Visit>
void for_each_loss(Entry& entry, const Visit& visit) {
  std::ranges::for_each(entry.losses, visit);
  for (auto& hub : entry.hubs) std::ranges::for_each(hub.losses, visit);
}

void add_unique(std::vector<std::string>& codes, std::string_view code) {
  if (std::ranges::count(codes, code) == 0) codes.emplace_back(code);
}

}  // namespace

std::uint64_t run_id(const HubMark& checkpoint) {
  return std::uint64_t{checkpoint.hub} << 16 | checkpoint.run;
}

bool has_any_checkpoint(KnownHubs hubs) {
  return any_checkpoint(hubs, [](const HubMark&) { return true; });
}

bool is_lost_checkpoint(const HubMark& checkpoint, KnownHubs hubs) {
  const auto precedes = [&](const HubMark& known) {
    return known.hub == checkpoint.hub && known.position < checkpoint.position;
  };
  return !has_checkpoint(hubs, run_id(checkpoint), checkpoint.position) && any_checkpoint(hubs, precedes);
}

HubEntry CheckpointRun::begin(KnownHubs hubs, Nanoseconds wall, Nanoseconds now) {
  HubMark mark = latest_.value_or(HubMark{id_, static_cast<std::uint16_t>(id_), HubMark::kFirstCheckpoint});
  for (const HubEntry& hub : hubs) {
    if (hub.marks.empty()) continue;
    if (!latest_) mark.hub = hub.marks.front().hub;
    mark.position = std::max(mark.position, hub.marks.front().position);
  }
  const auto ticks = static_cast<std::uint64_t>(std::max(wall, Nanoseconds(0)) / kCheckpointTick);
  mark.position = std::min(std::max(mark.position + 1, ticks), kLastCheckpoint);
  latest_ = mark;
  // The checkpoint that only names a new view must not delay that of the first receipt.
  began_at_ = now - (has_any_checkpoint(hubs) || stored_ ? Nanoseconds(0) : kEvery);
  // The store drops the entries with the earliest times, which must be those with the lowest positions.
  return {.hub = id_, .at = static_cast<std::int64_t>(mark.position) * kCheckpointTick, .marks = {mark}};
}

Nanoseconds CheckpointRun::wait(Nanoseconds now) const {
  if (!began_at_ || !is_pending() || (given_at_ && now - *given_at_ < kEvery)) return Nanoseconds(0);
  return std::max(*began_at_ + kLongestWait - now, Nanoseconds(0));
}

std::optional<HubMark> CheckpointRun::give(Nanoseconds now) {
  given_at_ = now;
  return stored_;
}

bool has_returned(const SiteLoss& loss, const BalanceEntry& entry, KnownHubs hubs) {
  if (loss.kind == LossKind::restored_view) return has_checkpoint(hubs, loss.id, loss.reading);
  const auto is_later = [&](const HubEntry& hub) { return hub.hub == loss.id && hub.at > loss.until; };
  return loss.kind == LossKind::absent_hub &&
         (std::ranges::any_of(hubs, is_later) || std::ranges::any_of(entry.hubs, is_later));
}

bool is_absent(std::uint32_t hub, const BalanceEntry& entry, KnownHubs hubs) {
  return std::ranges::any_of(entry.losses, [&](const SiteLoss& loss) {
    return loss.kind == LossKind::absent_hub && loss.id == hub && !has_returned(loss, entry, hubs);
  });
}

bool is_counted(const HubMark& mark, const BalanceEntry& entry, KnownHubs hubs) {
  const HubEntry* hub = entry.find_hub(mark.hub);
  return (hub != nullptr && hub->covers(mark)) || is_absent(mark.hub, entry, hubs);
}

void add_other_key(BalanceEntry& entry, const BalanceEntry& other, bool is_removed) {
  // A new key begins with a spool's whole total, part of which the other key has already shown.
  for_each_loss(entry, [&](SiteLoss& own) {
    if (own.kind != LossKind::gone || own.records != own.reading) return;
    for_each_loss(other, [&](const SiteLoss& shown) {
      if (shown.kind == own.kind && shown.id == own.id && shown.noticed < own.noticed)
        own.records -= std::min(own.records, shown.reading);
    });
    if (own.records == 0) own.noticed = Nanoseconds(0);
  });
  if (!is_removed) return;
  for_each_loss(other, [&](const SiteLoss& loss) {
    if (!is_cleared(loss, other.cleared)) entry.losses.push_back(loss);
  });
}

Nanoseconds complete_until(const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs) {
  if (bound == nullptr) return Nanoseconds(0);
  const auto is_covered = [&](const HubMark& mark) { return is_counted(mark, entry, hubs); };
  Nanoseconds until = bound->earlier;
  if (std::ranges::all_of(bound->marks, is_covered)) until = std::max(until, bound->until);
  for (const HubEntry& hub : entry.hubs) {
    if (hub.holdings.oldest && !is_absent(hub.hub, entry, hubs)) until = std::min(until, *hub.holdings.oldest);
  }
  return std::chrono::floor<std::chrono::seconds>(until);
}

Nanoseconds delivered_until(const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs) {
  Nanoseconds until = complete_until(bound, entry, hubs);
  if (bound != nullptr) until = std::min(until, bound->quarantined_since.value_or(until));
  for (const HubEntry& hub : entry.hubs) {
    if (hub.holdings.quarantined > 0 && !is_absent(hub.hub, entry, hubs))
      until = std::min(until, hub.quarantined_since);
  }
  return until;
}

SiteBalance site_balance(const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs) {
  SiteBalance balance;
  if (const Nanoseconds until = complete_until(bound, entry, hubs); until > Nanoseconds(0))
    balance.complete_until = until;
  balance.delivered_until = delivered_until(bound, entry, hubs);
  if (bound != nullptr) balance.first_report_at = bound->first_report_at;
  const auto add = [&](const SiteLosses& losses) {
    for (const SiteLoss& loss : losses) {
      if (loss.kind == LossKind::former_spool)
        balance.former_spool_until = std::max(balance.former_spool_until, loss.until);
      const bool is_loss = loss.records > 0 || loss.group() == LossGroup::uncounted;
      if (is_loss && !is_cleared(loss, entry.cleared) && !has_returned(loss, entry, hubs))
        balance.losses.push_back(loss);
    }
  };
  add(entry.losses);
  for (const HubEntry& hub : entry.hubs) {
    add(hub.losses);
    if (is_absent(hub.hub, entry, hubs)) continue;
    const auto delivers = [&](const HubEntry& whole) { return whole.hub == hub.hub && whole.delivers; };
    if (const auto& oldest = hub.holdings.oldest; oldest && std::ranges::none_of(hubs, delivers))
      balance.hub_oldest = std::min(balance.hub_oldest.value_or(*oldest), *oldest);
    balance.silent_subjects = std::max(balance.silent_subjects, hub.silent_subjects);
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
