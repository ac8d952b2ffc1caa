#include "appliance/gateway/fleet/fleet_updater.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "appliance/gateway/balance/report_balance.h"
#include "crypto/key_pair.h"
#include "forwarder/partial_report.h"

namespace holdfast {
namespace {

constexpr Nanoseconds kRefusalPeriod = std::chrono::minutes(1);
// For each device and period. It bounds what forged messages cost, even between authentic ones.
constexpr unsigned kMostUnprovenRefusals = 3;
// Refusals that are not authentic count once they have gone on for so long. A refused device retries within the gap.
constexpr Nanoseconds kUnprovenRun = std::chrono::minutes(5), kUnprovenGap = std::chrono::minutes(90);
// Held records are noted at most once in `contact_every`, and a report takes time to arrive.
constexpr Nanoseconds kHoldAgeMargin = std::chrono::minutes(5);
constexpr Nanoseconds kJustAfter{1};
// Each costs a write. Beyond this, the size of a restore is measured from the last report, so it can be too high.
constexpr unsigned kMostCountedDevicesPerSecond = 64;

// A restored card repeats its counters, so they may keep a report out only for so long. No link delays a bundle by
// more than the first.
constexpr Nanoseconds kLongestLinkDelay = std::chrono::minutes(10), kLongestStickDelay = std::chrono::days(30);
constexpr Nanoseconds kTrustedClockError = std::chrono::minutes(1);

// Whether the device's clock is plausible, and shows that the report was made after the stored one had arrived.
bool was_made_since(const ReportStamp& stamp, const FleetContact& arrived, const FleetContact& stored) {
  return stamp.wall && *stamp.wall > stored.at + kTrustedClockError && *stamp.wall < arrived.at + kTrustedClockError;
}

const ReportStamp& stamp_of(const DeviceHealth& health) {
  static const ReportStamp unknown;
  return health.stamp ? *health.stamp : unknown;
}

ReportAge older_if(bool is_older) {
  return is_older ? ReportAge::older : ReportAge::newer;
}

ReportAge compare_stamps(const ReportStamp& arrived, const ReportStamp& stored, std::uint32_t former_spool) {
  const bool is_earlier = arrived.wall && stored.wall && *arrived.wall < *stored.wall;
  if (arrived.spool == kUnknownSpool && stored.spool == kUnknownSpool)
    return older_if(is_earlier && arrived.next_sequence < stored.next_sequence);
  // Only one of them comes from before an upgrade.
  if (arrived.spool == kUnknownSpool || stored.spool == kUnknownSpool) return older_if(arrived.spool == kUnknownSpool);
  if (arrived.spool != stored.spool) return older_if(arrived.spool == former_spool || is_earlier);
  if (arrived == stored) return ReportAge::same;
  return older_if(std::tie(arrived.run, arrived.monotonic_ms) < std::tie(stored.run, stored.monotonic_ms));
}

// Decides which of a device's reports is the newer one. Sticks arrive in any order, and devices have wrong clocks, so
// the counters in the reports decide wherever they can. Pure.
//
// The age of `arrived` relative to `stored`.
ReportAge compare_reports(const FleetContact& arrived, const FleetContact& stored) {
  if (!arrived.health || !stored.health) return ReportAge::newer;
  const ReportStamp& stamp = stamp_of(*arrived.health);
  const std::optional<std::chrono::seconds> stored_wall = stamp_of(*stored.health).wall;
  // Such a stick is from before a restore, and says nothing about the spool that is now in use.
  const bool is_old_stick = arrived.by_stick && stamp.wall && stamp.wall < stored_wall;
  if (has_diverged(*arrived.health, *stored.health)) return older_if(is_old_stick);
  const ReportAge age = compare_stamps(stamp, stamp_of(*stored.health), stored.former_spool);
  if (age != ReportAge::older) return age;
  if (stamp.spool == kUnknownSpool ? !arrived.by_stick : was_made_since(stamp, arrived, stored))
    return ReportAge::newer;
  const Nanoseconds longest_delay = arrived.by_stick ? kLongestStickDelay : kLongestLinkDelay;
  return older_if(std::chrono::abs(arrived.at - stored.at) < longest_delay);
}

// Short enough to reveal next to nothing about the subject.
std::uint16_t subject_tag(const std::string& fingerprint, std::string_view subject) {
  const ShortDigest digest = short_digest(as_bytes(fingerprint + std::string(subject)));
  return static_cast<std::uint16_t>(digest[0] << 8 | digest[1]);
}

// Whether the report shows that the held records have left the device in another way, such as expiry.
bool is_gone(const FleetHold& hold, const FleetContact& report) {
  if (!report.health) return false;
  if (report.health->backlog_records == 0) return true;
  const auto& oldest = report.health->oldest_age;
  return !report.by_stick && oldest && *oldest + kHoldAgeMargin < report.at - hold.at;
}

// Whether a record on a stick was still queued when the device later reported over a link. The backlog's age shows
// that. Failing that, a device with a budget leaves its ordinary records to the stick, and others send them anyway.
bool was_still_queued(const FleetOutcome& record, const DeviceHealth& report) {
  constexpr Nanoseconds kRounding = std::chrono::seconds(1);
  if (record.urgent) return false;
  const std::optional<std::chrono::seconds> made_at = report.stamp.value_or(ReportStamp()).wall;
  if (!made_at || !report.oldest_age || record.accepted_at == Nanoseconds(0)) return report.budget_bytes.has_value();
  return record.accepted_at >= *made_at - *report.oldest_age - kRounding;
}

// The records of one subject in one message.
struct SubjectOutcomes {
  FleetHold hold;  // without a code: all were settled
  std::uint64_t first_sequence = UINT64_MAX;
};

// Returns whether that changes more than the hold's time and count.
bool add_hold(std::vector<FleetHold>& holds, const FleetHold& hold) {
  const auto is_alike = [&](const FleetHold& other) {
    return other.code == hold.code && other.other_codes == hold.other_codes &&
           (other.last_on_stick == 0) == (hold.last_on_stick == 0);
  };
  auto place = std::ranges::find(holds, hold.subject, &FleetHold::subject);
  if (place == holds.end() && holds.size() < kMostFleetHolds) {
    holds.push_back(hold);
    return true;
  }
  if (place == holds.end()) {
    if (const auto alike = std::ranges::find_if(holds, is_alike); alike != holds.end())
      return std::exchange(alike->oldest, std::min(alike->oldest, hold.oldest)) > hold.oldest;
    --place;
  }
  const FleetHold former = std::exchange(*place, hold);
  place->oldest = std::min(former.oldest, hold.oldest);
  return !is_alike(former) || former.last_on_stick != hold.last_on_stick || hold.oldest < former.oldest;
}

// P6. Repeats and later pieces must not settle the record that stands for the rest of a large file.
std::uint64_t deliverable_records(const DeviceHealth& report) {
  const bool has_large_file = report.backlog_records > 0 && report.totals && omits_only_large_files(*report.totals);
  return report.backlog_records - (has_large_file ? 1 : 0);
}

// Sibling targets (B11) load their records into one file, and each adds a report of all of them.
bool has_same_backlog(const DeviceHealth& one, const DeviceHealth& other) {
  return one.stamp && other.stamp && one.stamp->spool == other.stamp->spool && one.stamp->run == other.stamp->run &&
         one.stamp->next_sequence == other.stamp->next_sequence && one.backlog_records == other.backlog_records;
}

Nanoseconds unloaded_until_of(const FleetContact& value) {
  return value.bound ? value.bound->unloaded_until : Nanoseconds(0);
}

}  // namespace

FleetUpdater::Device& FleetUpdater::device_of(const FleetEvent& event) {
  if (devices_.size() >= ContactQueue::kMostDevices) devices_.clear();
  return devices_[event.fingerprint];
}

FleetEntry FleetUpdater::known_entry(const Device& device, const FleetEvent& event) {
  FleetEntry entry = event.stored;
  for (const auto slot : {&FleetEntry::report, &FleetEntry::contact, &FleetEntry::refusal}) {
    const std::optional<FleetContact>& own = device.written.*slot;
    std::optional<FleetContact>& stored = entry.*slot;
    // An `unload` in another process can complete a report without changing its time.
    if (own && stored && stored->at == own->at && unloaded_until_of(*stored) > unloaded_until_of(*own)) continue;
    // A time in the future comes from a wrong clock.
    if (own && (!stored || stored->at <= own->at || stored->at > event.at + kGatewayClockSkew)) stored = own;
  }
  if (const BalanceEntry& own = device.written.balance; own.losses_at > entry.balance.losses_at) {
    entry.balance.losses = own.losses;
    entry.balance.losses_at = own.losses_at;
  }
  return entry;
}

FleetUpdater::Values FleetUpdater::remember(Device& device, Values values) {
  for (const FleetContact& value : values) device.written.slot_of(value) = value;
  return values;
}

void FleetUpdater::store_losses(Device& device, const FleetEvent& event, BalanceEntry balance, bool must_sync) {
  balance.losses_at = std::max(event.at, balance.losses_at + kJustAfter);
  BalanceValue value = losses_value(event.fingerprint, balance);
  std::vector<LossChange> changes{{known_entry(device, event).balance.losses, balance.losses, balance.cleared}};
  changed_losses_ =
      BucketWrite{std::move(value.key), {}, std::move(value.text), must_sync, std::move(changes), balance.losses_at};
  device.written.balance = {std::move(balance.losses), balance.losses_at, {}, {}};
}

void FleetUpdater::balance_report(Device& device, const FleetEvent& event, const FleetEntry& entry,
                                  FleetContact& report, bool is_newest) {
  if (!report.health) return;
  const ReceivedReport arrived{*report.health, report.at, by_stick_};
  std::optional<ReceivedReport> stored;
  if (entry.report && entry.report->health)
    stored.emplace(ReceivedReport{*entry.report->health, entry.report->at, entry.report->by_stick, entry.bound(),
                                  entry.progress().settled, entry.progress().confirmed});
  const ReceivedReport* previous = stored ? &*stored : nullptr;
  const Nanoseconds delivered = delivered_until(entry.bound(), entry.balance, event.hubs.value_or(KnownHubs()));
  BalanceEntry balance = entry.balance;
  bool changed = note_totals(balance, arrived, delivered);
  if (is_newest) changed = note_newest(balance, arrived, previous, delivered, event.hubs) || changed;
  if (changed) store_losses(device, event, std::move(balance), true);
  if (is_newest && report.health->totals)
    report.bound =
        std::make_shared<DeviceBound>(bound_of(arrived, previous, entry.balance, event.hubs.value_or(KnownHubs())));
}

// The stored report with a later bound, if these outcomes complete its backlog. Only records that travel with the
// report count, because any others may be repeats (B4).
std::optional<FleetContact> FleetUpdater::closed_report(Device& device, const FleetEntry& entry, Nanoseconds now,
                                                        std::span<const FleetOutcome> outcomes,
                                                        const std::optional<ReportStamp>& stamp) const {
  if (!entry.report || !entry.report->health || !entry.report->bound || (by_stick_ && !device.stick_report))
    return std::nullopt;
  const DeviceHealth& health = by_stick_ ? *device.stick_report : *entry.report->health;
  if (!health.stamp || (!by_stick_ && health.stamp != stamp) || health.backlog_records == 0) return std::nullopt;
  std::uint64_t accepted = by_stick_ ? device.accepted_from_stick : 0;
  std::optional<HubMark> mark = by_stick_ ? device.stick_mark : std::nullopt;
  for (const FleetOutcome& outcome : outcomes) {
    if (outcome.sequence >= health.stamp->next_sequence) continue;
    if (!outcome.code.empty() || outcome.rejected) {
      device.stick_has_failed = by_stick_;
      continue;
    }
    ++accepted;
    if (outcome.mark && (!mark || outcome.mark->position > mark->position)) mark = outcome.mark;
  }
  device.accepted_from_stick = accepted;
  device.stick_mark = mark;
  if (accepted != health.backlog_records || device.stick_has_failed) return std::nullopt;
  FleetContact report = *entry.report;
  const ReceivedReport stored{*report.health, report.at, report.by_stick, report.bound.get()};
  const std::optional<DeviceBound> bound = health.stamp == report.health->stamp
                                               ? closed_bound(stored, *report.bound, mark)
                                               : unloaded_bound({health, now, true}, stored, mark);
  if (!bound) return std::nullopt;
  report.bound = std::make_shared<DeviceBound>(*bound);
  return report;
}

void FleetUpdater::end_file() {
  for (auto& [fingerprint, device] : devices_) device.stick_report = {};
}

void FleetUpdater::count_untrusted(const FleetEvent& event, std::uint64_t records) {
  if (records == 0) return;
  Device& device = device_of(event);
  BalanceEntry balance = known_entry(device, event).balance;
  const auto known = find_loss(balance.losses, LossKind::untrusted_time, 0);
  const bool is_known = known != balance.losses.end();
  const bool is_raised = is_known && !is_cleared(*known, balance.cleared);
  // Their own times are unknown, so the period is that of their delivery.
  const SiteLoss seen{LossKind::untrusted_time, 0, (is_known ? known->reading : 0) + records, event.at, event.at};
  note_reading(balance.losses, seen, balance.cleared);
  store_losses(device, event, std::move(balance), !is_raised);
}

FleetContact FleetUpdater::next_contact(const Device& device, const FleetEntry& entry, const FleetEvent& event) const {
  FleetContact contact{event.site, event.at};
  // A stick that was seen before, or is older than the stored report, does not show that the device is alive now.
  if (device.stick_age != ReportAge::newer) contact.at = entry.last_contact().value_or(event.at) + kJustAfter;
  contact.by_stick = by_stick_;
  contact.gateway_key = entry.gateway_key();
  if (entry.contact) contact.holds = entry.contact->holds;
  contact.progress = entry.progress();
  return contact;
}

FleetUpdater::Values FleetUpdater::contact(const FleetEvent& event, const std::optional<DeviceHealth>& health,
                                           const std::string& gateway_key) {
  Device& device = device_of(event);
  FleetEntry entry = known_entry(device, event);
  const std::optional<Nanoseconds> written_at = device.written.last_contact();
  const std::optional<FleetContact> refusal = entry.open_refusal(event.at);
  const std::string former_key = entry.gateway_key();
  const std::string& key = gateway_key.empty() ? former_key : gateway_key;

  Values values;
  if (health) {
    FleetContact report{event.site, event.at, health, by_stick_, key};
    const ReportAge age = entry.report ? compare_reports(report, *entry.report) : ReportAge::newer;
    if (by_stick_) {
      device.stick_age = age;
      if (!device.stick_report || !has_same_backlog(*device.stick_report, *health)) {
        device.accepted_from_stick = 0;
        device.stick_mark.reset();
        device.stick_has_failed = false;
      }
      device.stick_report = health;
    }
    balance_report(device, event, entry, report, age == ReportAge::newer);
    if (age == ReportAge::newer) {
      device.confirmed = {};
      if (entry.report)
        report.former_spool =
            entry.report->spool() == report.spool() ? entry.report->former_spool : entry.report->spool();
      entry.report = values.emplace_back(std::move(report));
    }
  }
  if (device.stick_age != ReportAge::newer) return {};

  FleetContact contact = next_contact(device, entry, event);
  contact.gateway_key = key;
  bool must_write = refusal.has_value();
  if (values.empty()) {
    // The clock may have been set back.
    must_write |= key != former_key || !written_at || std::chrono::abs(event.at - *written_at) >= contact_every_;
  } else {
    must_write |= std::erase_if(contact.holds, [&](const FleetHold& hold) { return is_gone(hold, values[0]); }) > 0;
  }
  if (refusal) contact.at = std::max(contact.at, refusal->at + kJustAfter);
  const Nanoseconds contact_at = contact.at;
  if (must_write) values.push_back(std::move(contact));
  // Another file on the same stick does not undo an authentic refusal.
  if (refusal && refusal->authentic && by_stick_ && device.written.refusal)
    values.emplace_back(*refusal).at = contact_at + kJustAfter;
  return remember(device, std::move(values));
}

bool FleetUpdater::SeenSequences::add(std::uint64_t sequence) {
  constexpr std::uint64_t kBits = 64;
  if (sequence > highest) {
    recent = sequence - highest < kBits ? recent << (sequence - highest) : 0;
    highest = sequence;
  }
  if (sequence == 0 || highest - sequence >= kBits) return false;
  const std::uint64_t bit = std::uint64_t{1} << (highest - sequence);
  return (std::exchange(recent, recent | bit) & bit) == 0;
}

// A hub with a spool counts for itself, and the receipts on a stick may never reach the device.
std::uint64_t FleetUpdater::newly_confirmed(Device& device, std::span<const FleetOutcome> outcomes, Nanoseconds now) {
  if (by_stick_ || !device.keeps_checkpoints) return 0;
  const auto second = std::chrono::floor<std::chrono::seconds>(now);
  if (std::exchange(second_, second) != second) counted_devices_ = 0;
  if (device.counted_in != second && ++counted_devices_ > kMostCountedDevicesPerSecond) return 0;
  device.counted_in = second;
  std::uint64_t records = 0;
  for (const FleetOutcome& outcome : outcomes) {
    if (outcome.code.empty() && !outcome.rejected && !outcome.mark && device.confirmed.add(outcome.sequence)) ++records;
  }
  return records;
}

FleetUpdater::Values FleetUpdater::outcomes(const FleetEvent& event, std::span<const FleetOutcome> outcomes,
                                            const std::optional<ReportStamp>& report_stamp) {
  count_untrusted(event,
                  static_cast<std::uint64_t>(std::ranges::count_if(outcomes, &FleetOutcome::has_untrusted_time)));
  Device& device = device_of(event);
  const FleetEntry entry = known_entry(device, event);
  FleetContact contact = next_contact(device, entry, event);
  // The outcomes of an earlier message do not end a refusal.
  if (const auto refusal = entry.open_refusal(event.at))
    contact.at =
        std::min(contact.at, std::max(entry.last_contact().value_or(Nanoseconds(0)), refusal->at - kJustAfter));

  const DeviceHealth* reported = entry.report && entry.report->health ? &*entry.report->health : nullptr;
  const bool after_link_report = by_stick_ && entry.report && !entry.report->by_stick;
  const std::uint64_t backlog = reported != nullptr ? deliverable_records(*reported) : 0;
  const ReportStamp stamp = reported != nullptr ? reported->stamp.value_or(ReportStamp()) : ReportStamp();
  const auto is_in_report = [&](const FleetOutcome& outcome) {
    if (reported == nullptr || (stamp.spool != kUnknownSpool && outcome.sequence >= stamp.next_sequence)) return false;
    // A stick's report also counts the records that are on earlier sticks.
    return !after_link_report || device.stick_age != ReportAge::older || was_still_queued(outcome, *reported);
  };
  const bool had_holds = !contact.holds.empty();
  device.keeps_checkpoints = reported != nullptr && reported->totals && reported->totals->confirmed;
  const std::uint64_t confirmed = newly_confirmed(device, outcomes, event.at);
  contact.progress.confirmed += confirmed;
  bool changed = confirmed > 0;
  std::map<std::string_view, SubjectOutcomes> subjects;
  for (const FleetOutcome& outcome : outcomes) {
    if (outcome.code == "join_in_progress") continue;  // neither settled nor held
    if (had_holds || !outcome.code.empty()) {
      auto& [hold, first_sequence] = subjects[outcome.subject];
      first_sequence = std::min(first_sequence, outcome.sequence);
      if (!outcome.code.empty()) {
        const Nanoseconds accepted = outcome.clock_trusted ? outcome.accepted_at : Nanoseconds(0);
        hold.oldest = hold.records == 0 ? accepted : std::min(hold.oldest, accepted);
        if (hold.records++ == 0) hold.code = outcome.code;
        for (const HubFault& fault : outcome.hub_faults) hold.add_code(fault.code);
        if (by_stick_) hold.last_on_stick = std::max({hold.last_on_stick, outcome.sequence, std::uint64_t{1}});
        continue;
      }
    }
    // Over a link, a device may try a rejected record again. It reports when it has quarantined one.
    if (!is_in_report(outcome) || contact.progress.settled >= backlog || (outcome.rejected && !by_stick_)) continue;
    ++contact.progress.settled;
    if (after_link_report) {
      ++contact.progress.unloaded;
    } else {
      contact.progress.settled_bytes += outcome.payload_bytes;
    }
    changed = true;
  }
  for (auto& [subject, records] : subjects) {
    FleetHold& hold = records.hold;
    hold.subject = subject_tag(event.fingerprint, subject);
    hold.at = event.at;
    const auto known = std::ranges::find(contact.holds, hold.subject, &FleetHold::subject);
    const bool is_known = known != contact.holds.end();
    // New records pass those that wait on a stick.
    if (!by_stick_ && is_known && known->last_on_stick != 0 && records.first_sequence > known->last_on_stick) continue;
    const bool held_here = std::ranges::count(device.held_here, hold.subject) > 0;
    if (hold.code.empty()) {
      // A stick's records are attempted only once, so these cannot be the ones that were held.
      if (!is_known || held_here) continue;
      contact.holds.erase(known);
      changed = true;
      continue;
    }
    changed |= add_hold(contact.holds, hold) || !entry.contact || event.at - entry.contact->at >= contact_every_;
    if (by_stick_ && !held_here && device.held_here.size() < kMostFleetHolds) device.held_here.push_back(hold.subject);
  }
  contact.progress.released |= had_holds && contact.holds.empty();
  Values values;
  if (changed) values.push_back(std::move(contact));
  if (auto report = closed_report(device, entry, event.at, outcomes, report_stamp))
    values.push_back(*std::move(report));
  return remember(device, std::move(values));
}

bool FleetUpdater::is_credible(Device& device, const FleetEntry& entry, Nanoseconds now,
                               std::string_view unknown_key) const {
  const std::optional<Nanoseconds> contact = entry.last_contact();
  if (!contact || entry.open_refusal(now)) return true;
  // The key of its last authentic bundle has been removed.
  if (!unknown_key.empty() && unknown_key == entry.gateway_key()) return true;
  if (by_stick_) return now - *contact >= kUnprovenRun;
  if (*contact >= device.unproven_from || std::chrono::abs(now - device.unproven_until) > kUnprovenGap)
    device.unproven_from = now;
  device.unproven_until = now;
  return now - device.unproven_from >= kUnprovenRun;
}

FleetUpdater::Values FleetUpdater::refusal(const FleetEvent& event, std::string_view code, bool authentic,
                                           std::string_view unknown_key) {
  Device& device = device_of(event);
  const FleetEntry entry = known_entry(device, event);
  if (!authentic && !is_credible(device, entry, event.at, unknown_key)) return {};
  if (const auto open = entry.open_refusal(event.at)) {
    const bool is_recent = event.at - open->at < (open->authentic && !authentic ? 5 : 1) * kRefusalPeriod;
    const bool is_news =
        authentic ? !open->authentic || open->refused != code : !open->authentic && open->refused != code;
    if (is_recent && !is_news) return {};
  }
  if (!authentic) {
    // The same stick has an authentic bundle, and the order of its files says nothing.
    if (by_stick_ && device.written.last_contact()) return {};
    if (std::chrono::abs(event.at - device.refusals_since) >= kRefusalPeriod) {
      device.refusals_since = event.at;
      device.refusals = 0;
    }
    if (device.refusals == kMostUnprovenRefusals) return {};
    ++device.refusals;
  }
  FleetContact value{event.site, event.at};
  value.by_stick = by_stick_;
  value.refused = code;
  value.authentic = authentic;
  return remember(device, {std::move(value)});
}

}  // namespace holdfast
