// The losses that a hub keeps for a site until an operator clears them (RULES.md). Pure; times are since 1970.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "appliance/base/alert_code.h"
#include "appliance/base/json.h"
#include "spool/base/clock.h"

namespace holdfast {

enum class LossKind : std::uint8_t {
  gone,            // from a spool's totals
  former_spool,    // the device's spool was replaced or rolled back (B2)
  unaccounted,     // the hub's spool was restored (B3)
  absent_hub,      // another spool confirmed them, which the fleet view does not know or no longer hears from (B3)
  untrusted_time,  // delivered, but with a doubtful time
  device_alert,    // a loss alert of the device that has no number
  restored_view,   // a stateless gateway's fleet view was restored (B8); `id` and `reading` are the lost checkpoint
};

// Each has a field in the fleet view and an alert, and can be cleared alone.
enum class LossGroup : std::uint8_t { gone, unaccounted, untrusted_times, uncounted };
inline constexpr std::array<AlertCode, 4> kLossGroupAlerts{"records_gone", "records_unaccounted", "times_untrusted",
                                                           "devices_lost_data"};
// In place of a device's alert code: records that its former spool accepted after its last report are missing.
inline constexpr const char* kSpoolReplaced = "spool_replaced";

struct SiteLoss {
  LossKind kind = LossKind::gone;
  std::uint64_t id = 0;       // of the counter, the spool or the hub
  std::uint64_t reading = 0;  // of that counter
  Nanoseconds from{0};        // the records were accepted at this time or later; zero if that is unknown
  Nanoseconds until{0};       // and before this time
  std::string code{};         // of a device's alert
  std::uint64_t records = 0;  // since the last clear
  Nanoseconds noticed{0};     // later than any clear that its writer knew of, even if the clock was set back

  LossGroup group() const;
  // Whether data from before this time may be missing because of it.
  bool may_precede(Nanoseconds time) const;
  bool operator==(const SiteLoss&) const = default;
};
using SiteLosses = std::vector<SiteLoss>;  // the last to change comes last

// By LossGroup: what was noticed until then is cleared. A clear changes no loss, so it cannot conflict with a writer.
using ClearedAt = std::array<Nanoseconds, kLossGroupAlerts.size()>;

bool is_cleared(const SiteLoss& loss, const ClearedAt& cleared);
SiteLosses::iterator find_loss(SiteLosses& losses, LossKind kind, std::uint64_t id, std::string_view code = {});
// Adds `loss` with its `records`, in place of one with the same kind, id and code.
void raise_loss(SiteLosses& losses, SiteLoss loss, const ClearedAt& cleared);
// Adds the growth of the counter that `seen` has read. Returns whether there was any.
bool note_reading(SiteLosses& losses, SiteLoss seen, const ClearedAt& cleared);
// For a counter that has gone back, so that its next growth is not hidden. Returns whether it had.
bool lower_reading(SiteLosses& losses, LossKind kind, std::uint64_t id, std::uint64_t reading);

// One writer's change to its copy of the losses.
struct LossChange {
  SiteLosses before, after;
  ClearedAt cleared{};  // as that writer knew it
};
// Applies `change` to `losses`, which another writer may have changed too (B2). In doubt it counts too much.
void merge_losses(SiteLosses& losses, LossChange change, const ClearedAt& cleared);

Json losses_json(const SiteLosses& losses);
SiteLosses losses_from_json(const Json& list);
// A time in the fleet's store. Null and anything unreadable are zero.
Json stored_time_json(Nanoseconds time);
Nanoseconds stored_time(const Json& value);

}  // namespace holdfast
