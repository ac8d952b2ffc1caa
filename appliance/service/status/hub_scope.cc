#include "appliance/service/status/hub_scope.h"

#include <algorithm>
#include <utility>

#include "forwarder/downlink.h"
#include "spool/record/drop_counter.h"

namespace holdfast {
namespace {

// They bound the time that a report takes.
constexpr std::size_t kMostListedInQuarantine = 20'000, kMostReadInQuarantine = 1000;
constexpr std::uint64_t kMostExaminedBytes = std::uint64_t{4} << 20;
constexpr int kMostReadingsOfARoute = 8;  // then all its records are taken for the hub's

// The records that are not meant for the hub.
struct OtherRecords {
  std::uint64_t dropped = 0;
  std::vector<Reason> quarantined{};
  std::uint64_t quarantined_messages = 0;  // of those

  bool operator==(const OtherRecords&) const = default;
};

void find_others_in_quarantine(Spool& spool, const HubScope& scope, bool takes_messages, OtherRecords& others) {
  const auto records = spool.list_quarantine(0, kMostListedInQuarantine);
  if (!records) return;
  const auto is_local = [&](TargetNumber target) { return scope.local_targets.contains(spool.target_name(target)); };
  std::uint64_t bytes = 0, files = 0;
  std::map<std::pair<RouteNumber, TargetNumber>, int> readings;
  for (const QuarantinedRecord& record : *records) {
    bool is_other = scope.local_routes.contains(record.route);
    int& for_hub = readings[{record.route, record.target}];
    if ((takes_messages || !is_other) && record.route != RouteNumber{} && for_hub < kMostReadingsOfARoute &&
        files < kMostReadInQuarantine && bytes + record.size <= kMostExaminedBytes) {
      bytes += record.size;
      ++files;
      const auto read = spool.read(record);
      if (const auto* opened = read ? std::get_if<OpenedRecord>(&*read) : nullptr) {
        const std::vector<TargetNumber>& lacking = opened->summary.waiting;
        const bool is_message = record.target != TargetNumber{} && opened->body.key.starts_with(kHubKeyPrefix) &&
                                !opened->body.envelope.provenance;
        others.quarantined_messages += is_message ? 1U : 0U;
        is_other = is_other || is_message || (!lacking.empty() && std::ranges::all_of(lacking, is_local));
      }
      if (!is_other) ++for_hub;
    }
    if (is_other) others.quarantined.push_back(record.reason);
  }
}

OtherRecords find_other_records(Spool& spool, const SpoolStatus& status, const HubScope& scope, bool takes_messages) {
  OtherRecords others{spool.dropped_of(kDroppedForAnyTarget)};
  for (const TargetStatus& target : status.targets) {
    if (!scope.local_targets.contains(target.name))
      others.dropped -= std::min(others.dropped, spool.dropped_of(dropped_for_target(target.name)));
  }
  others.dropped += spool.dropped_of(std::string(kHubKeyPrefix));
  if (status.quarantined > 0 && (takes_messages || !scope.local_targets.empty()))
    find_others_in_quarantine(spool, scope, takes_messages, others);
  return others;
}

HubCounts counts_of_spool(const SpoolStatus& status) {
  const Totals& totals = status.totals;
  return {totals.expired + totals.discarded - totals.copies.discarded, status.quarantined,
          status.quarantined_by_reason};
}

}  // namespace

HubCounts count_for_hub(Spool& spool, const SpoolStatus& status, const HubScope& scope, bool takes_messages) {
  HubCounts counts = counts_of_spool(status);
  OtherRecords others = find_other_records(spool, status, scope, takes_messages);
  if (others == OtherRecords()) return counts;
  // All counts must be of one moment, because the hub takes a total that falls for a restored spool.
  for (;;) {
    const SpoolStatus now = spool.status();
    const HubCounts before = std::exchange(counts, counts_of_spool(now));
    if (counts.dropped == before.dropped && counts.quarantined == before.quarantined) break;
    const OtherRecords again = find_other_records(spool, now, scope, takes_messages);
    if (std::exchange(others, again) == again) break;
  }
  counts.dropped -= std::min(counts.dropped, others.dropped);
  counts.quarantine_has_only_messages = others.quarantined_messages >= counts.quarantined;
  counts.quarantined -= std::min<std::uint64_t>(counts.quarantined, others.quarantined.size());
  for (const Reason reason : others.quarantined) {
    const auto found = counts.quarantine_reasons.find(reason);
    if (found != counts.quarantine_reasons.end() && --found->second == 0) counts.quarantine_reasons.erase(found);
  }
  return counts;
}

}  // namespace holdfast
