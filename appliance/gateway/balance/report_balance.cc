#include "appliance/gateway/balance/report_balance.h"

#include <algorithm>
#include <set>

#include "appliance/service/status/loss_alerts.h"
#include "forwarder/partial_report.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kLongestReportDelay = std::chrono::minutes(10);  // over a link
constexpr Nanoseconds kHubAbsentAfter = 6 * kRenewHubEntryEvery;

bool is_same_epoch(const DeviceHealth& one, const DeviceHealth& other) {
  return one.totals && other.totals && one.totals->spool == other.totals->spool &&
         one.totals->epoch == other.totals->epoch;
}

bool has_lower_total(const SpoolTotals& totals, const SpoolTotals& other) {
  const std::optional<ConfirmedCount>&count = totals.confirmed, &other_count = other.confirmed;
  return totals.taken < other.taken ||
         (count && other_count && count->series == other_count->series && count->records < other_count->durable);
}

// Two reports of one spool are compared by the counts that never fall (RULES.md, B2).
// Whether `report` has a lower count than `other`. It is then either the earlier one, or from a restored spool.
bool is_behind(const DeviceHealth& report, const DeviceHealth& other) {
  const ReportStamp own = report.stamp.value_or(ReportStamp()), theirs = other.stamp.value_or(ReportStamp());
  const bool has_stamps = own.spool != 0 && theirs.spool != 0;
  if (has_stamps && own.next_sequence < theirs.next_sequence) return true;
  if (!report.totals || !other.totals || !is_same_epoch(report, other)) return false;
  return (has_stamps && own.run < theirs.run) || has_lower_total(*report.totals, *other.totals);
}

std::uint64_t epoch_id(const SpoolTotals& totals) {
  return std::uint64_t{totals.spool} << 16 | totals.epoch;
}

// A stick may have lain in a drawer, so its counters prove nothing unless the device's clock shows that it is new.
bool is_surely_later(const ReceivedReport& report, const ReceivedReport& previous) {
  return !report.by_stick || made_at(report) > previous.at;
}

// B2.
bool note_former_spool(BalanceEntry& entry, const ReceivedReport& report, const ReceivedReport& previous,
                       Nanoseconds delivered_until) {
  const std::optional<SpoolTotals>&now = report.health.totals, &before = previous.health.totals;
  const bool is_other = now && before && now->spool != before->spool;
  const bool has_fallen = is_surely_later(report, previous) && is_behind(report.health, previous.health);
  if (!is_other && !has_fallen && !has_diverged(report.health, previous.health)) return false;
  if (now && is_other) {
    const auto returned = find_loss(entry.losses, LossKind::former_spool, now->spool);
    if (returned != entry.losses.end()) entry.losses.erase(returned);
  }
  // What a restored card has lost cannot return, so its id is that of no spool.
  const auto id = before && is_other ? before->spool : static_cast<std::uint64_t>(report.at.count()) >> 12;
  const DeviceHealth& last = previous.health;
  const std::uint64_t left =
      last.backlog_records - std::min(previous.delivered, last.backlog_records) + last.quarantined;
  raise_loss(entry.losses, {LossKind::former_spool, id, left, delivered_until, report.at, "", left}, entry.cleared);
  return true;
}

// A device shows such an alert until it is cleared there, so only a change of the digest shows a further loss.
bool note_device_alerts(BalanceEntry& entry, const ReceivedReport& report, const ReceivedReport* previous,
                        Nanoseconds delivered_until) {
  const std::optional<SpoolTotals>& totals = report.health.totals;
  const std::uint64_t digest = totals ? totals->loss_digest : 0;
  bool changed = false;
  for (const std::string& held : report.health.holds) {
    const std::string code = held == kSilentNow ? kSilenceLoss : held;  // B9
    if (AlertCode::find(code).type().effect != DataEffect::loss || (totals && is_in_totals(code))) continue;
    const auto known = find_loss(entry.losses, LossKind::device_alert, 0, code);
    const bool is_known = known != entry.losses.end();
    if (is_known && previous == nullptr) continue;
    if (is_known && code == kSilenceLoss && std::ranges::count(previous->health.holds, kSilentNow) > 0) {
      // The same silence lasts or has ended. It keeps the time of its notice, so that a clear covers all of it.
      const bool is_open = !is_cleared(*known, entry.cleared);
      if (known->reading == digest && !(is_open && report.at - known->until >= kExtendSilenceEvery)) continue;
      known->reading = digest;
      if (is_open) known->until = report.at;
      changed = true;
      continue;
    }
    if (is_known && known->reading == digest && std::ranges::count(previous->health.holds, held) > 0) continue;
    const Nanoseconds from = is_known && !is_cleared(*known, entry.cleared) ? known->from : delivered_until;
    raise_loss(entry.losses, {LossKind::device_alert, 0, digest, from, report.at, code}, entry.cleared);
    changed = true;
  }
  return changed;
}

bool is_hub_absent(std::uint32_t hub, KnownHubs hubs, Nanoseconds now) {
  const auto known = std::ranges::find(hubs, hub, &HubEntry::hub);
  if (known == hubs.end() || now - known->at > kHubAbsentAfter) return true;
  return std::ranges::any_of(
      hubs, [&](const HubEntry& other) { return other.place == known->place && other.at > known->at; });
}

// What an absent hub has confirmed and, as far as the fleet view knows, not delivered.
std::uint64_t left_at_hub(std::uint32_t hub, const BalanceEntry& entry, std::span<const HubMark> marks) {
  std::uint64_t confirmed = 0, counted = 0;
  for (const HubMark& mark : marks) confirmed = std::max(confirmed, mark.hub == hub ? mark.records : 0);
  const HubEntry* known = entry.find_hub(hub);
  if (known == nullptr) return confirmed;
  for (const HubMark& mark : known->marks) counted = std::max(counted, mark.records);
  return confirmed - std::min(confirmed, counted) + known->holdings.waiting + known->holdings.quarantined;
}

// B3, for a hub that cannot check its own marks. A hub with a fleet view of its own is reported only once.
bool note_absent_hubs(BalanceEntry& entry, const ReceivedReport& report, Nanoseconds delivered_until, KnownHubs hubs) {
  const std::vector<HubMark> marks = report.health.totals.value_or(SpoolTotals()).marks;
  std::set<std::uint32_t> named;
  for (const HubMark& mark : marks) named.insert(mark.hub);
  for (const HubEntry& hub : entry.hubs) named.insert(hub.hub);
  bool changed = false;
  for (const std::uint32_t hub : named) {
    if (!is_hub_absent(hub, hubs, report.at)) continue;
    const std::uint64_t left = left_at_hub(hub, entry, marks);
    const auto known = find_loss(entry.losses, LossKind::absent_hub, hub);
    const bool is_noted = is_absent(hub, entry, hubs);
    if (is_noted && (left <= known->reading || (known->records > 0 && is_cleared(*known, entry.cleared)))) continue;
    const Nanoseconds from = is_noted ? known->from : delivered_until;
    raise_loss(entry.losses, {LossKind::absent_hub, hub, left, from, report.at, "", left}, entry.cleared);
    changed = true;
  }
  return changed;
}

// B8. A checkpoint proves the restore, and the two sides' counts give its size.
bool note_restored_view(BalanceEntry& entry, const ReceivedReport& report, const ReceivedReport* previous,
                        Nanoseconds delivered_until, KnownHubs hubs) {
  // Another gateway's checkpoint can reach a device before this gateway has read it.
  const auto was_only_late = [&](const SiteLoss& loss) {
    return loss.kind == LossKind::restored_view && has_returned(loss, entry, hubs);
  };
  const bool changed = std::erase_if(entry.losses, was_only_late) > 0;
  const std::optional<SpoolTotals>& totals = report.health.totals;
  if (!totals || !totals->confirmed) return changed;
  const ConfirmedCount& count = *totals->confirmed;
  ConfirmedCount known;
  std::uint64_t at_least = 1;
  if (previous != nullptr) {
    const std::optional<SpoolTotals>& last = previous->health.totals;
    if (last && last->spool == totals->spool && last->confirmed && last->confirmed->series == count.series) {
      known = *last->confirmed;
      // The device has not counted those whose receipts it has lost. They are still in its backlog.
      known.records += previous->confirmed - std::min(previous->confirmed, report.health.backlog_records);
      // Losing the index can set the device's count back. Anything that it has delivered since may then be missing.
      if (last->epoch != totals->epoch)
        at_least = std::max(at_least, totals->taken - std::min(totals->taken, report.health.backlog_records));
    }
  }
  const auto lost = std::ranges::find_if(count.checkpoints, [&](const HubMark& mark) {
    const auto noted = find_loss(entry.losses, LossKind::restored_view, run_id(mark));
    if (noted != entry.losses.end() && noted->reading >= mark.position) return false;
    return is_lost_checkpoint(mark, hubs) && std::ranges::count(known.checkpoints, mark) == 0;
  });
  if (lost == count.checkpoints.end()) return changed;
  const std::uint64_t missing = std::max(at_least, count.records - std::min(count.records, known.records));
  SiteLoss loss{LossKind::restored_view, run_id(*lost), lost->position, delivered_until, report.at, "", missing};
  const auto earlier = find_loss(entry.losses, loss.kind, loss.id);
  if (earlier != entry.losses.end() && !is_cleared(*earlier, entry.cleared)) {
    loss.records += earlier->records;
    loss.from = std::min(loss.from, earlier->from);
  }
  raise_loss(entry.losses, std::move(loss), entry.cleared);
  return true;
}

bool is_same_spool(const ReceivedReport& one, const ReceivedReport& other) {
  const std::optional<SpoolTotals>&own = one.health.totals, &theirs = other.health.totals;
  return own && theirs && epoch_id(*own) == epoch_id(*theirs);
}

void add_later_mark(DeviceBound& bound, const HubMark& mark) {
  const auto known = std::ranges::find_if(bound.marks, [&](const HubMark& one) { return one.is_of_same_run(mark); });
  if (known == bound.marks.end()) {
    bound.marks.push_back(mark);
  } else if (known->position < mark.position) {
    *known = mark;
  }
}

// For a report whose backlog has arrived. A quarantined record can return with its old time. The report of a device
// before 0.7.0 omits the backlog of its other targets for this hub.
Nanoseconds unloaded_until(const ReceivedReport& report) {
  const DeviceHealth& health = report.health;
  const bool has_one_queue = health.version.starts_with("0.5.") || health.version.starts_with("0.6.");
  const bool is_whole = health.totals && !health.totals->is_partial && health.quarantined == 0 && !has_one_queue;
  return report.by_stick && is_whole ? made_at(report) : Nanoseconds(0);
}

// The backlog may hold input of any age, so its oldest record proves only that an earlier report's backlog has gone.
// Each short run may add such input, so that report is remembered until then.
void limit_to_dated_report(DeviceBound& bound, const ReceivedReport& report, const DeviceBound& last) {
  const bool has_gone = bound.until >= last.dated_at;
  const bool takes_over = has_gone && !omits_undated_input(report.health.totals.value_or(SpoolTotals()));
  bound.until = has_gone ? last.dated_until : Nanoseconds(0);
  bound.dated_at = takes_over ? report.at : last.dated_at;
  bound.dated_until = takes_over ? made_at(report) : last.dated_until;
}

DeviceBound reported_bound(const ReceivedReport& report, const ReceivedReport* previous, const BalanceEntry& entry,
                           KnownHubs hubs) {
  const DeviceHealth& health = report.health;
  const SpoolTotals totals = health.totals.value_or(SpoolTotals());
  const DeviceBound* last = previous != nullptr ? previous->bound : nullptr;
  DeviceBound bound{{}, totals.marks, complete_until(last, entry, hubs)};
  // Another card may have older records.
  if (previous != nullptr && previous->health.totals.value_or(totals).spool != totals.spool) bound.earlier = {};
  const Nanoseconds unquarantined = std::min(bound.earlier, delivered_until(last, entry, hubs));
  if (health.quarantined > 0) bound.quarantined_since = unquarantined;
  const bool is_first = last == nullptr || last->first_report_at == Nanoseconds(0);
  const Nanoseconds covers = health.oldest_age.value_or(std::chrono::seconds(0)) + std::chrono::seconds(2);  // rounding
  bound.first_report_at = is_first ? std::max(made_at(report) - covers, Nanoseconds(0)) : last->first_report_at;
  // A report has space for only two marks.
  if (last != nullptr) {
    for (const HubMark& mark : last->marks) {
      const bool is_named = std::ranges::count(bound.marks, mark.hub, &HubMark::hub) > 0;
      if (!is_named && !is_counted(mark, entry, hubs) && bound.marks.size() + 1 < HubEntry::kMostMarks)
        bound.marks.push_back(mark);
    }
  }
  if (health.backlog_records == 0) return closed_bound(report, bound, {});
  if (health.oldest_age && totals.knows_oldest_age && !omits_undated_input(totals))
    bound.until = std::max(made_at(report) - *health.oldest_age - std::chrono::seconds(1), Nanoseconds(0));
  if (bound.until != Nanoseconds(0)) bound.earlier = std::min(bound.earlier, bound.until);
  if (previous == nullptr) return bound;
  // A requeued record keeps its time, but joins the end of the backlog.
  if (previous->bound != nullptr && bound.until < previous->bound->requeued_at)
    bound.requeued_at = previous->bound->requeued_at;
  const std::uint64_t gone_before = previous->health.totals.value_or(totals).gone;
  const bool has_requeued = health.quarantined + totals.gone < previous->health.quarantined + gone_before;
  if (has_requeued) {
    bound.requeued_at = report.at;
    bound.earlier = std::min(bound.earlier, unquarantined);
  }
  // Input that the previous report omitted also joins the end of the backlog. The earlier time stays valid.
  if (omits_undated_input(previous->health.totals.value_or(totals)) && !omits_undated_input(totals))
    bound.requeued_at = report.at;
  const bool continues = last != nullptr && !has_requeued && is_same_spool(report, *previous);
  if (bound.requeued_at != Nanoseconds(0)) limit_to_dated_report(bound, report, continues ? *last : DeviceBound());
  return bound;
}

}  // namespace

bool has_diverged(const DeviceHealth& one, const DeviceHealth& other) {
  if (!one.stamp || !other.stamp || !is_same_epoch(one, other)) return false;
  // One run has one directory.
  if (one.stamp->run == other.stamp->run && one.stamp->spool != other.stamp->spool) return true;
  return is_behind(one, other) && is_behind(other, one);
}

// An untrusted clock that agrees with the hub's is as good, because the records have its times.
Nanoseconds made_at(const ReceivedReport& report) {
  const std::optional<SpoolTotals>& totals = report.health.totals;
  if (!totals) return Nanoseconds(0);
  const Nanoseconds claimed = totals->made_at, earliest = report.at - kLongestReportDelay;
  if (totals->knows_time) return std::min(claimed, report.at);
  if (report.by_stick) return Nanoseconds(0);
  return std::max(claimed >= earliest && claimed <= report.at ? claimed : earliest, Nanoseconds(0));
}

bool note_totals(BalanceEntry& entry, const ReceivedReport& report, Nanoseconds delivered_until) {
  const bool has_alerts = note_device_alerts(entry, report, nullptr, delivered_until);
  const std::optional<SpoolTotals>& totals = report.health.totals;
  if (!totals) return has_alerts;
  const SiteLoss gone{LossKind::gone, epoch_id(*totals), totals->gone, delivered_until, report.at};
  return note_reading(entry.losses, gone, entry.cleared) || has_alerts;
}

bool note_newest(BalanceEntry& entry, const ReceivedReport& report, const ReceivedReport* previous,
                 Nanoseconds delivered_until, std::optional<KnownHubs> hubs) {
  bool changed = hubs && note_absent_hubs(entry, report, delivered_until, *hubs);
  changed = (hubs && note_restored_view(entry, report, previous, delivered_until, *hubs)) || changed;
  if (previous == nullptr) return changed;
  // The total falls on a restored card, and when a renamed target forgets what was withheld from it.
  if (const auto& totals = report.health.totals; totals && is_surely_later(report, *previous))
    changed = lower_reading(entry.losses, LossKind::gone, epoch_id(*totals), totals->gone) || changed;
  changed = note_former_spool(entry, report, *previous, delivered_until) || changed;
  return note_device_alerts(entry, report, previous, delivered_until) || changed;
}

DeviceBound bound_of(const ReceivedReport& report, const ReceivedReport* previous, const BalanceEntry& entry,
                     KnownHubs hubs) {
  DeviceBound bound = reported_bound(report, previous, entry, hubs);
  const DeviceBound* last = previous != nullptr ? previous->bound : nullptr;
  if (last == nullptr || last->unloaded_until <= bound.until || !is_same_spool(report, *previous)) return bound;
  // The backlog begins with records that have arrived, and whose receipts have yet to return (B4).
  DeviceBound carried = bound;
  carried.until = carried.unloaded_until = last->unloaded_until;
  for (const HubMark& mark : last->marks) {
    if (!is_counted(mark, entry, hubs)) add_later_mark(carried, mark);
  }
  return carried.marks.size() < HubEntry::kMostMarks ? carried : bound;
}

DeviceBound closed_bound(const ReceivedReport& report, DeviceBound bound, const std::optional<HubMark>& mark) {
  if (report.health.totals.value_or(SpoolTotals()).is_partial) return bound;
  bound.until = made_at(report);
  bound.requeued_at = Nanoseconds(0);
  if (report.health.backlog_records > 0) bound.unloaded_until = unloaded_until(report);
  if (!mark) return bound;
  std::erase_if(bound.marks, [&](const HubMark& one) { return one.is_of_same_run(*mark); });
  bound.marks.push_back(*mark);
  return bound;
}

std::optional<DeviceBound> unloaded_bound(const ReceivedReport& report, const ReceivedReport& stored,
                                          const std::optional<HubMark>& mark) {
  if (stored.bound == nullptr || !is_same_spool(report, stored) || unloaded_until(report) <= stored.bound->until)
    return std::nullopt;
  DeviceBound bound = *stored.bound;
  bound.until = bound.unloaded_until = unloaded_until(report);
  if (mark) add_later_mark(bound, *mark);
  return bound.marks.size() <= HubEntry::kMostMarks ? std::optional(bound) : std::nullopt;
}

}  // namespace holdfast
