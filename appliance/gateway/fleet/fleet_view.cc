#include "appliance/gateway/fleet/fleet_view.h"

#include <algorithm>
#include <array>
#include <functional>
#include <numeric>
#include <tuple>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "appliance/gateway/balance/report_balance.h"
#include "appliance/gateway/fleet/fleet_text.h"
#include "appliance/service/status/device_report.h"
#include "forwarder/partial_report.h"

namespace holdfast {
namespace {

// A device whose records a target holds tries again sooner than this: without a budget, and with one.
constexpr Nanoseconds kRetryWithin = std::chrono::minutes(65), kMeteredRetryWithin = std::chrono::hours(13);
constexpr Nanoseconds kContactNotedWithin = std::chrono::minutes(1);
constexpr std::size_t kLongestStoredSite = 64;  // other clients can write to the bucket

// B9: a clear covers the rest of a silence, but the site is late until that has ended.
void set_balance(FleetRow& row, const DeviceBound* bound, const BalanceEntry& entry, KnownHubs hubs) {
  row.balance = site_balance(bound, entry, hubs);
  const auto loss = std::ranges::find(entry.losses, kSilenceLoss, &SiteLoss::code);
  if (loss != entry.losses.end() && row.health && std::ranges::count(row.health->holds, kSilentNow) > 0)
    row.balance.complete_until = std::min(row.balance.complete_until, {loss->until + kExtendSilenceEvery});
}

void remove_hold_alerts(DeviceHealth& health) {
  const auto is_hold = [](const std::string& code) { return code == "lane_on_hold" || code == "target_on_hold"; };
  if (std::erase_if(health.holds, is_hold) > 0 && health.holds.empty()) health.waiting = false;
}

// A device sends no report for what the gateways have delivered since its last one.
void apply_progress(FleetRow& row, DeviceHealth& health, const FleetEntry& entry) {
  const FleetProgress progress = entry.progress();
  std::uint64_t held = 0;
  if (entry.contact) {
    for (const FleetHold& hold : entry.contact->holds) held += hold.records;
  }
  const std::uint64_t reported = health.backlog_records;
  const std::uint64_t settled = std::min(progress.settled, reported - std::min(held, reported));
  const bool only_sticks = entry.report && entry.report->by_stick && entry.contact && entry.contact->by_stick;
  row.unloaded = only_sticks ? settled : std::min(progress.unloaded, settled);
  if (settled > row.unloaded) {
    health.backlog_records -= settled - row.unloaded;
    if (progress.settled_bytes < health.backlog_bytes) health.backlog_bytes -= progress.settled_bytes;
    row.bytes_are_exact = health.backlog_records == 0;
    if (health.backlog_records == 0) {
      health.backlog_bytes = 0;
      health.oldest_age.reset();
    }
  }
  health.backlog_records = std::max(health.backlog_records, held);
  if (progress.released) remove_hold_alerts(health);
}

std::optional<Nanoseconds> longest_silence(const FleetMember& member, const std::optional<DeviceHealth>& health) {
  if (!health) return member.late_after;
  if (!health->next_contact_in) return member.stick_late_after;
  return member.late_after.value_or(*health->next_contact_in);
}

void add_holds(FleetRow& row, const FleetContact& contact, Nanoseconds silence) {
  const bool is_metered = row.health && row.health->budget_bytes;
  const bool is_overdue = !contact.by_stick && silence > (is_metered ? kMeteredRetryWithin : kRetryWithin);
  for (const FleetHold& hold : contact.holds) {
    const auto add_to = [&](std::vector<std::string>& codes) {
      if (std::ranges::count(codes, hold.code) == 0) codes.push_back(hold.code);
      for (const std::string& code : hold.other_codes) {
        if (std::ranges::count(codes, code) == 0) codes.push_back(code);
      }
    };
    row.oldest_held = std::min(row.oldest_held.value_or(hold.oldest), hold.oldest);
    const bool is_on_stick = hold.last_on_stick != 0;
    add_to(is_overdue && !is_on_stick && !is_gateway_code(hold.code) ? row.unconfirmed : row.refused);
    if (is_on_stick) add_to(row.on_stick);
  }
}

using StoredKey = const FleetEntries::value_type*;

const SpoolTotals* totals_of_entry(const FleetEntry& entry) {
  if (!entry.report || !entry.report->health) return nullptr;
  const std::optional<SpoolTotals>& totals = entry.report->health->totals;
  return totals ? &*totals : nullptr;
}

Nanoseconds report_time(StoredKey key) {
  const std::optional<FleetContact>& report = key->second.report;
  return report ? report->at : Nanoseconds(0);
}

// No further report tells what has stayed on the spool of a removed key (B2).
std::optional<SiteLoss> former_backlog(const FleetEntry& removed, const ClearedAt& cleared, KnownHubs hubs) {
  const SpoolTotals* totals = totals_of_entry(removed);
  if (totals == nullptr || !removed.report) return std::nullopt;
  const DeviceHealth& last = *removed.report->health;
  const std::uint64_t left =
      last.backlog_records - std::min(removed.progress().settled, last.backlog_records) + last.quarantined;
  const Nanoseconds at = removed.report->at, from = delivered_until(removed.bound(), removed.balance, hubs);
  // Clearing a loss of that last report does not clear this one.
  const SiteLoss loss{LossKind::former_spool, totals->spool, left, from, at, "", left, at + Nanoseconds(1)};
  return is_cleared(loss, cleared) ? std::nullopt : std::optional(loss);
}

// The stored keys of one site.
struct SiteKeys {
  std::vector<StoredKey> enrolled, removed;
  bool has_row = false;
};

// `own` is the entry of the row's key. Unless a device has replaced it, an empty spool is no loss.
void add_other_keys(FleetRow& row, const FleetEntry& own, const SiteKeys& keys, KnownHubs hubs) {
  BalanceEntry balance = own.balance;
  for (const StoredKey key : keys.enrolled) {
    if (key->first != row.fingerprint) add_other_key(balance, key->second.balance, false);
  }
  const SpoolTotals* current = row.is_removed ? nullptr : totals_of_entry(own);
  std::unordered_set<std::uint64_t> spools;  // that a later report accounts for
  if (current != nullptr) spools.insert(current->spool);
  ClearedAt cleared{};  // under this key or a later one, whose row showed the same losses
  for (const StoredKey key : keys.removed) {
    BalanceEntry other = key->second.balance;
    std::ranges::transform(cleared, other.cleared, cleared.begin(), std::ranges::max);
    other.cleared = cleared;
    if (key->first != row.fingerprint) add_other_key(balance, other, true);
    // An enrolled key takes over the records of its own site's name, but not those of an earlier name.
    const bool is_renamed = key->second.report && key->second.report->site != row.site;
    for (const HubEntry& hub : other.hubs) {
      const bool holds_records = hub.holdings.waiting + hub.holdings.quarantined > 0;
      if (key->first != row.fingerprint && (row.is_removed || (is_renamed && holds_records)))
        balance.hubs.push_back({hub.hub, hub.at, hub.holdings});
    }
    const SpoolTotals* totals = totals_of_entry(key->second);
    if (totals == nullptr || (current == nullptr && !row.is_removed) || !spools.insert(totals->spool).second) continue;
    std::optional<SiteLoss> loss = former_backlog(key->second, cleared, hubs);
    if (!loss || (loss->records == 0 && key->first == row.fingerprint)) continue;
    // Release 0.5.0 has stored this time when it cleared the loss.
    if (!row.is_removed && balance.cleared.at(static_cast<std::size_t>(loss->group())) == loss->until) continue;
    balance.losses.push_back(*std::move(loss));
  }
  set_balance(row, own.bound(), balance, hubs);
  for (const auto* some : {&keys.enrolled, &keys.removed}) {
    for (const StoredKey key : *some) {
      const SpoolTotals* totals = totals_of_entry(key->second);
      if (totals != nullptr && current != nullptr && totals->spool != current->spool)
        row.balance.former_spool_until = std::max(
            row.balance.former_spool_until, key->second.last_contact().value_or(Nanoseconds(0)) + kContactNotedWithin);
    }
  }
}

// The removed keys are in order, the latest first.
std::unordered_map<std::string_view, SiteKeys> keys_of_sites(std::span<const FleetMember> members,
                                                             std::span<const FleetRow> rows,
                                                             const FleetEntries& entries) {
  std::unordered_set<std::string_view> enrolled;
  std::unordered_map<std::uint32_t, std::string_view> site_by_spool;
  for (std::size_t place = 0; place < rows.size(); ++place) {
    const FleetRow& row = rows[place];
    enrolled.insert(row.fingerprint);
    if (row.health && row.health->totals) site_by_spool.emplace(row.health->totals->spool, members[place].site);
  }
  std::unordered_map<std::string_view, SiteKeys> sites;
  std::vector<std::pair<StoredKey, std::string_view>> removed;
  for (const auto& stored : entries) {
    const std::optional<FleetContact>& report = stored.second.report;
    if (!report) continue;
    if (enrolled.contains(stored.first)) {
      sites[report->site].enrolled.push_back(&stored);
    } else {
      removed.emplace_back(&stored, report->site);
    }
  }
  std::ranges::stable_sort(removed, std::greater(), [](const auto& one) { return report_time(one.first); });
  for (const auto& [key, site] : removed) {
    // The site may have been renamed since the key last reported.
    const SpoolTotals* totals = totals_of_entry(key->second);
    sites[totals == nullptr ? site : site_by_spool.emplace(totals->spool, site).first->second].removed.push_back(key);
  }
  return sites;
}

// Only a site with several stored keys, or with a removed one, needs more than its own entry.
void balance_sites(std::vector<FleetRow>& rows, std::span<const FleetMember> members, const FleetEntries& entries,
                   KnownHubs hubs) {
  auto sites = keys_of_sites(members, rows, entries);
  for (FleetRow& row : rows) {
    const auto site = sites.find(row.site);
    if (site == sites.end()) continue;
    SiteKeys& keys = site->second;
    keys.has_row = true;
    if (keys.removed.empty() && keys.enrolled.size() == 1 && keys.enrolled.front()->first == row.fingerprint) continue;
    const auto found = entries.find(row.fingerprint);
    add_other_keys(row, found == entries.end() ? FleetEntry() : found->second, keys, hubs);
  }
  for (const auto& [site, keys] : sites) {
    if (keys.has_row || keys.removed.empty()) continue;
    const auto& [fingerprint, entry] = *keys.removed.front();
    FleetRow row;
    row.site = site.substr(0, kLongestStoredSite);
    row.fingerprint = fingerprint;
    row.is_removed = true;
    row.last_contact = entry.last_contact();
    add_other_keys(row, entry, keys, hubs);
    if (row.has_loss() || row.balance.hub_quarantined + row.balance.hub_waiting > 0) rows.push_back(std::move(row));
  }
}

FleetState state_of_row(const FleetRow& row, Nanoseconds now) {
  if (row.expected_by && now > *row.expected_by) return FleetState::late;
  // Untrusted times lose nothing, and usually have one cause for the whole fleet, so only the gateway has their alert.
  const auto is_fault = [](const std::string& code) { return code != "times_untrusted"; };
  if (std::ranges::any_of(row.codes(), is_fault) || !row.unconfirmed.empty()) return FleetState::alert;
  return row.last_contact ? FleetState::ok : FleetState::never_seen;
}

FleetRow make_fleet_row(const FleetMember& member, const FleetEntries& entries, KnownHubs hubs, Nanoseconds now) {
  FleetRow row;
  row.site = member.site;
  row.fingerprint = member.key.fingerprint();
  const auto found = entries.find(row.fingerprint);
  if (found == entries.end()) return row;
  const FleetEntry& entry = found->second;
  if (entry.report) {
    row.reported_at = entry.report->at;
    row.health = entry.report->health.copy();
    row.uses_link = !entry.report->by_stick;
  }
  set_balance(row, entry.bound(), entry.balance, hubs);
  if (row.health) apply_progress(row, *row.health, entry);
  if (const auto refusal = entry.open_refusal(now)) {
    row.refused.push_back(refusal->refused);
    row.oldest_held = Nanoseconds(0);
  }
  row.gateway_key = entry.gateway_key();
  row.last_contact = entry.last_contact();
  if (entry.contact) add_holds(row, *entry.contact, now - row.last_contact.value_or(now));
  // The device's own alert about those records is no newer.
  if (row.health && !row.unconfirmed.empty()) remove_hold_alerts(*row.health);
  const std::optional<Nanoseconds> silence = longest_silence(member, row.health);
  if (row.last_contact && silence) row.expected_by = *row.last_contact + *silence;
  return row;
}

// Smaller is worse.
auto fleet_rank(const FleetRow& row) {
  const bool late = row.state == FleetState::late;
  const Nanoseconds expected = late ? row.expected_by.value_or(Nanoseconds(0)) : Nanoseconds(0);
  const std::chrono::seconds none(-1);
  const std::chrono::seconds oldest = row.health ? row.health->oldest_age.value_or(none) : none;
  const std::uint64_t records = row.health ? row.health->backlog_records : 0;
  const int severity = late ? 0 : static_cast<int>(row.reported());
  const std::uint64_t missing = row.balance.gone.value_or(0) + row.balance.unaccounted.value_or(0);
  return std::tuple(!row.has_loss(), ~missing, row.state, expected.count(), -severity, -oldest.count(), ~records,
                    ~row.balance.hub_waiting, std::string_view(row.site), std::string_view(row.fingerprint));
}

void add_saturating(std::uint64_t& sum, std::uint64_t value) {
  sum += std::min(value, UINT64_MAX - sum);
}

void count_row(FleetTotals& totals, const FleetRow& row) {
  const SiteBalance& balance = row.balance;
  add_saturating(totals.hub_waiting, balance.hub_waiting);
  add_saturating(totals.hub_quarantined, balance.hub_quarantined);
  add_saturating(totals.gone, balance.gone.value_or(0));
  add_saturating(totals.unaccounted, balance.unaccounted.value_or(0));
  add_saturating(totals.untrusted_times, balance.untrusted_times);
  if (row.is_removed) return;
  ++totals.devices;
  if (row.state == FleetState::late) ++totals.late;
  if (row.state == FleetState::alert) ++totals.alert;
  if (row.state == FleetState::never_seen) ++totals.never_seen;
  if (row.state == FleetState::ok) ++totals.ok;
  if (!row.refused.empty()) ++totals.refused;
  if (row.is_unknown()) ++totals.unknown;
  ++totals.gateway_keys[row.gateway_key];
  if (row.state != FleetState::late && row.reported() == Health::attention) ++totals.attention;
  if (row.state != FleetState::late && row.reported() == Health::waiting) ++totals.waiting;
  totals.complete_until =
      totals.devices == 1 ? balance.complete_until : std::min(totals.complete_until, balance.complete_until);
  if (!row.health) return;
  add_saturating(totals.backlog_records, row.health->backlog_records);
  add_saturating(totals.backlog_bytes, row.health->backlog_bytes);
  add_saturating(totals.quarantined, row.health->quarantined);
  totals.bytes_are_exact = totals.bytes_are_exact && row.bytes_are_exact;
}

}  // namespace

std::string FleetRow::label() const {
  if (is_removed) return site + " (removed)";
  return shares_site ? site + " (" + fingerprint.substr(0, 2 * sizeof(KeyId)) + ')' : site;
}

Health FleetRow::reported() const {
  if (has_loss() || balance.hub_quarantined + balance.silent_subjects > 0 || has_incomplete_refill())
    return Health::attention;
  Health worst = Health::ok;
  for (const std::string& code : refused) worst = std::max(worst, severity_of(code));
  // A hub target's fault needs attention at the gateway, which has its own alert.
  if (worst == Health::attention && depends_only_on_hub(*this, {})) return Health::waiting;
  return std::max(worst, health ? reported_health(*health) : Health::ok);
}

bool FleetRow::is_unknown() const {
  return last_contact && state != FleetState::late && reported() == Health::ok && (!health || !unconfirmed.empty());
}

std::optional<Nanoseconds> FleetRow::oldest_age(Nanoseconds now) const {
  if (!health || !health->oldest_age || !knows_backlog() || health->backlog_records == unloaded) return std::nullopt;
  return *health->oldest_age + std::max(now - reported_at.value_or(now), Nanoseconds(0));
}

std::vector<std::string> FleetRow::codes() const {
  std::vector<std::string> all = refused;
  if (health) all.insert(all.end(), health->holds.begin(), health->holds.end());
  if (balance.hub_quarantined > 0) all.emplace_back("hub_quarantine");
  if (balance.silent_subjects > 0 && std::ranges::count(all, std::string("subjects_silent")) == 0)
    all.emplace_back("subjects_silent");
  if (has_incomplete_refill()) all.emplace_back(kSiteRefillIncomplete);
  if (balance.losses.empty()) return all;
  for (const auto& more : {balance.alert_codes(), balance.loss_codes()}) {
    for (const std::string& code : more) {
      if (std::ranges::count(all, code) == 0) all.push_back(code);
    }
  }
  return all;
}

bool FleetRow::has_loss() const {
  return std::ranges::any_of(balance.losses, [](const SiteLoss& loss) { return loss.may_precede(Nanoseconds::max()); });
}

bool FleetRow::has_incomplete_refill() const {
  return std::ranges::count(refills, RefillState::incomplete, &RefillStatus::state) > 0;
}

std::optional<Nanoseconds> FleetRow::kept_since() const {
  return health && health->refill ? health->refill->kept_since : std::nullopt;
}

// B10.
SiteVerdict FleetRow::verdict(Nanoseconds until) const {
  if (!refills.empty()) return SiteVerdict::missing;  // K8
  const bool can_date = balance.first_report_at > Nanoseconds(0) && until >= balance.first_report_at;
  const Nanoseconds limit = can_date ? until : Nanoseconds::max();
  const bool has_quarantine = balance.hub_quarantined > 0 || (health && health->quarantined > 0);
  if ((has_quarantine && balance.delivered_until < limit) ||
      std::ranges::any_of(balance.losses, [limit](const SiteLoss& loss) { return loss.may_precede(limit); }))
    return SiteVerdict::missing;
  if (!balance.complete_until) return SiteVerdict::unknown;
  return *balance.complete_until >= until ? SiteVerdict::complete : SiteVerdict::late;
}

SiteVerdict FleetRow::verdict() const {
  const SiteVerdict ever = verdict(Nanoseconds::max());
  const bool waits = balance.hub_waiting > 0 || (health && health->backlog_records > unloaded);
  const bool omits_input = health && health->totals && health->totals->is_partial;
  return ever == SiteVerdict::late && state != FleetState::late && !waits && !omits_input ? SiteVerdict::complete
                                                                                          : ever;
}

std::vector<std::string> FleetRow::holding_faults(Nanoseconds until) const {
  // These keep queued records back even while the link works.
  constexpr std::array<AlertCode, 4> kQueueFaults{"budget_wasted", "record_exceeds_budget", "record_not_carried",
                                                  "records_unreadable"};
  std::vector<std::string> faults;
  if (oldest_held && *oldest_held < until) {
    faults = refused;
    faults.insert(faults.end(), unconfirmed.begin(), unconfirmed.end());
  }
  if (!health || health->waiting) return faults;
  const bool omits_input = health->totals && omits_undated_input(*health->totals);
  const Nanoseconds oldest = health->oldest_age ? reported_at.value_or(until) - *health->oldest_age : Nanoseconds(0);
  const bool has_earlier_records = health->backlog_records > unloaded && oldest < until;
  for (const std::string& code : health->holds) {
    const auto is_among = [&](const auto& codes) { return std::ranges::count(codes, AlertCode::find(code)) > 0; };
    const bool blocks_input = is_among(kUnreadFileAlerts) || is_among(kBlockedSourceAlerts) || code == "target_gone";
    if ((omits_input && blocks_input) || (has_earlier_records && is_among(kQueueFaults))) faults.push_back(code);
  }
  return faults;
}

bool FleetRow::is_excused(Nanoseconds until, Nanoseconds allowance) const {
  return verdict(until) == SiteVerdict::late && until - balance.complete_until.value_or(Nanoseconds(0)) < allowance &&
         balance.hub_oldest.value_or(until) >= until && holding_faults(until).empty();
}

const char* verdict_name(SiteVerdict verdict) {
  if (verdict == SiteVerdict::missing) return "missing";
  if (verdict == SiteVerdict::unknown) return "unknown";
  return verdict == SiteVerdict::late ? "late" : "complete";
}

FleetTotals totals_of(std::span<const FleetRow> rows) {
  FleetTotals totals;
  for (const FleetRow& row : rows) count_row(totals, row);
  return totals;
}

const char* fleet_state_name(FleetState state) {
  if (state == FleetState::late) return "late";
  if (state == FleetState::alert) return "alert";
  return state == FleetState::never_seen ? "never_seen" : "ok";
}

FleetView make_fleet_view(std::span<const FleetMember> members, const FleetEntries& entries, Nanoseconds now) {
  FleetView view;
  view.now = now;
  std::vector<FleetRow> rows;
  rows.reserve(members.size());
  const auto whole = entries.find(kWholeHub);
  std::vector<HubEntry> hubs = whole == entries.end() ? std::vector<HubEntry>() : whole->second.balance.hubs;
  // A hub that has died no longer renews its entry.
  for (HubEntry& hub : hubs) hub.delivers = hub.delivers && now - hub.at < 2 * kRenewHubEntryEvery;
  for (const FleetMember& member : members) rows.push_back(make_fleet_row(member, entries, hubs, now));
  balance_sites(rows, members, entries, hubs);
  for (FleetRow& row : rows) row.state = state_of_row(row, now);
  view.totals = totals_of(rows);
  std::unordered_map<std::string_view, std::size_t> keys_by_site;
  for (const FleetMember& member : members) ++keys_by_site[member.site];
  for (FleetRow& row : rows) row.shares_site = keys_by_site[row.site] > 1;

  std::vector<std::size_t> order(rows.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::vector<decltype(fleet_rank(rows[0]))> ranks;
  ranks.reserve(rows.size());
  for (const FleetRow& row : rows) ranks.push_back(fleet_rank(row));
  std::ranges::sort(order, [&](std::size_t a, std::size_t b) { return ranks[a] < ranks[b]; });
  // In place, because the rows of a large fleet take megabytes.
  for (std::size_t start = 0; start < order.size(); ++start) {
    for (std::size_t at = start, from = 0; (from = std::exchange(order[at], at)) != start && from != at; at = from)
      std::swap(rows[at], rows[from]);
  }
  view.rows = std::move(rows);
  return view;
}

FleetView unknown_fleet_view(std::size_t devices, Nanoseconds now) {
  return {.now = now, .totals = {.devices = devices}, .rows = {}, .known = false, .current = false};
}

}  // namespace holdfast
