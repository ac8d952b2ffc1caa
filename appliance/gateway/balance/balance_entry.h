// What the fleet's store holds for a device's balance (RULES.md; docs/reference/fleet-reference.md, "The bucket").
// Pure; times are since 1970, and zero if they are unknown.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "appliance/gateway/balance/site_losses.h"
#include "forwarder/device_health.h"
#include "spool/site_census.h"

namespace holdfast {

// Stored with a report: until when nothing waits on the device (B4).
struct DeviceBound {
  Nanoseconds until{0};          // counts once the hubs' entries cover `marks`
  std::vector<HubMark> marks{};  // of the receipts for what the device accepted until then
  Nanoseconds earlier{0};        // the site's `complete_until` before this report
  Nanoseconds requeued_at{0};    // before this time, requeued records or input of any age joined the backlog
  // With a quarantine: its records were accepted at this time or later.
  std::optional<Nanoseconds> quarantined_since{};
  Nanoseconds first_report_at{0};  // or the time of its oldest record (B10)
  // A stick has brought everything until then, so the device keeps such records only for their receipts.
  Nanoseconds unloaded_until{0};
  // While `requeued_at` is set: when an earlier report arrived that omitted no input, and when it was made.
  Nanoseconds dated_at{0}, dated_until{0};
};

// What one hub's spool holds of the device. Only that hub writes it.
struct HubEntry {
  static constexpr std::size_t kMostMarks = 6;

  std::uint32_t hub = 0;
  Nanoseconds at{0};
  SiteHoldings holdings{};
  std::vector<HubMark> marks{};  // that the holdings and the losses take into account
  SiteLosses losses{};
  // Only in the entry of the hub as a whole: a digest of its host and directory.
  std::uint32_t place = 0;
  Nanoseconds quarantined_since{0};   // as in DeviceBound
  bool delivers = false;              // only for the hub as a whole: no target fails, waits or is paused (B12)
  std::uint64_t silent_subjects = 0;  // of the site, by the hub's [[expect]]

  bool covers(const HubMark& mark) const;
  bool operator==(const HubEntry&) const = default;
};
// In place of a fingerprint, for the entry of a hub as a whole. A running hub renews it. A run of a stateless
// gateway has such an entry too, whose only mark is its last checkpoint.
inline constexpr std::string_view kWholeHub = "00000000000000000000000000000000";
inline constexpr Nanoseconds kRenewHubEntryEvery = std::chrono::minutes(10);

struct BalanceEntry {
  SiteLosses losses;  // that reports and deliveries have shown
  Nanoseconds losses_at{0};
  ClearedAt cleared{};
  std::vector<HubEntry> hubs;

  const HubEntry* find_hub(std::uint32_t hub) const;
  bool is_empty() const { return losses.empty() && cleared == ClearedAt{} && hubs.empty(); }
};

inline constexpr std::string_view kLossesPrefix = "losses.";

// A key and its JSON value.
struct BalanceValue {
  std::string key, text;
};
BalanceValue losses_value(std::string_view fingerprint, const BalanceEntry& entry);
BalanceValue cleared_value(std::string_view fingerprint, const ClearedAt& cleared);
BalanceValue hub_value(std::string_view fingerprint, const HubEntry& hub);
std::vector<BalanceValue> balance_values(std::string_view fingerprint, const BalanceEntry& entry);
// `prefix` is a key without its fingerprint.
bool is_balance_prefix(std::string_view prefix);
// A null `value` removes the key.
void apply_balance_value(BalanceEntry& entry, std::string_view prefix, const Json& value);

// These are fields of a report's value.
Json totals_json(const SpoolTotals& totals);
SpoolTotals totals_from_json(const Json& fields);
Json bound_json(const DeviceBound& bound);
DeviceBound bound_from_json(const Json& fields, bool has_quarantine);

}  // namespace holdfast
