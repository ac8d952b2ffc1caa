// What a device's report changes in its balance (RULES.md). Pure; times are since 1970, and zero if they are unknown.
#pragma once

#include <cstdint>
#include <optional>

#include "appliance/gateway/balance/site_balance.h"
#include "forwarder/device_health.h"

namespace holdfast {

// B9: the device's alert during a silence, and the one loss that stands for both that and its end.
inline constexpr const char *kSilentNow = "source_silent", *kSilenceLoss = "source_was_silent";
inline constexpr Nanoseconds kExtendSilenceEvery = std::chrono::hours(1);  // each time takes a synced write

// Whether neither report can have followed the other. That proves a restore, in whichever order they arrive.
bool has_diverged(const DeviceHealth& one, const DeviceHealth& other);

struct ReceivedReport {
  const DeviceHealth& health;
  Nanoseconds at{0};  // of its arrival
  bool by_stick = false;
  const DeviceBound* bound = nullptr;  // of a stored one with totals
  std::uint64_t delivered = 0;         // of a stored one's backlog, since then
  std::uint64_t confirmed = 0;         // at least so many records were confirmed after a stored one
};

// The report was made at this time or later.
Nanoseconds made_at(const ReceivedReport& report);

// For any report, however old (B1). Returns whether the losses have changed.
bool note_totals(BalanceEntry& entry, const ReceivedReport& report, Nanoseconds delivered_until);
// Then, for the newest one. `previous` may be null. `hubs` is empty if the store cannot be read.
bool note_newest(BalanceEntry& entry, const ReceivedReport& report, const ReceivedReport* previous,
                 Nanoseconds delivered_until, std::optional<KnownHubs> hubs);

// The report must have totals.
DeviceBound bound_of(const ReceivedReport& report, const ReceivedReport* previous, const BalanceEntry& entry,
                     KnownHubs hubs);
// The report's whole backlog has been accepted, the last of it with this mark.
DeviceBound closed_bound(const ReceivedReport& report, DeviceBound bound, const std::optional<HubMark>& mark);
// The same for a report on a stick that is older than the `stored` one. Empty if it proves nothing new.
std::optional<DeviceBound> unloaded_bound(const ReceivedReport& report, const ReceivedReport& stored,
                                          const std::optional<HubMark>& mark);

}  // namespace holdfast
