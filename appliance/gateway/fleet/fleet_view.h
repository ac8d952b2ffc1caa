// The enrolled devices with what the store knows about them, the worst first. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "appliance/gateway/balance/site_balance.h"
#include "appliance/gateway/fleet/fleet_entry.h"
#include "crypto/key_pair.h"
#include "forwarder/refill.h"

namespace holdfast {

// A line of the gateway's devices file.
struct FleetMember {
  PublicKey key;
  std::string site;
  // The silence after which it is late, in place of its own announcement; and if it announces no contact.
  std::optional<Nanoseconds> late_after{}, stick_late_after{};
};

// From worst to best.
enum class FleetState : std::uint8_t { late, alert, never_seen, ok };
const char* fleet_state_name(FleetState state);

// Whether a site's data from before some time has arrived. From worst to best.
enum class SiteVerdict : std::uint8_t { missing, unknown, late, complete };
const char* verdict_name(SiteVerdict verdict);

inline constexpr AlertCode kSiteRefillIncomplete = "refill_incomplete";

// Times are since 1970.
struct FleetRow {
  std::string site;
  std::string fingerprint;
  FleetState state = FleetState::never_seen;
  std::optional<Nanoseconds> last_contact, reported_at, expected_by;
  std::optional<DeviceHealth> health;  // its last report, less what has been delivered or has ended since
  std::vector<std::string> refused;    // the codes with which gateways refuse or hold its records
  std::uint64_t unloaded = 0;          // of the backlog: delivered from a stick, so only the receipt is missing
  std::string gateway_key;
  // The codes with which a target held its records, if the device should have tried again by now. It may have
  // delivered them through a gateway with another fleet view.
  std::vector<std::string> unconfirmed;
  bool bytes_are_exact = true;        // false: the backlog's bytes are an upper limit
  std::vector<std::string> on_stick;  // of `refused`: the records are on a stick, which must be unloaded again
  bool shares_site = false;           // another enrolled key has the same site
  SiteBalance balance;
  std::optional<std::uint32_t> outbox_waiting = 0;  // messages for its site; empty if the outbox cannot be read
  bool is_removed = false;                          // the site has no enrolled key, and only its balance is left
  std::uint32_t messages_on_device = 0;             // that its site has received, and that wait for a target there
  std::vector<RefillStatus> refills;                // of its site: open, or incomplete and not cleared
  // When it accepted the oldest record of `refused` and `unconfirmed`. Zero if that is unknown.
  std::optional<Nanoseconds> oldest_held;
  bool uses_link = false;  // its latest report did not come by stick

  // The site, with as much of the fingerprint as `gateway remove` needs if the site has several keys.
  std::string label() const;
  // The worst of the report and of `refused`.
  Health reported() const;
  // A refused bundle brings no report, so an empty backlog from before it means nothing.
  bool knows_backlog() const {
    return health && unconfirmed.empty() && (health->backlog_records > 0 || refused.empty());
  }
  // It has made contact, and nothing shows a problem, but neither does anything show that it is well.
  bool is_unknown() const;
  // The report's age of the oldest record, plus the time since then.
  std::optional<Nanoseconds> oldest_age(Nanoseconds now) const;
  // Whether nothing that it accepted before this time waits, is quarantined or is missing.
  bool is_complete(Nanoseconds until) const { return verdict(until) == SiteVerdict::complete; }
  SiteVerdict verdict(Nanoseconds until) const;
  // For all that it has reported.
  SiteVerdict verdict() const;
  // B12: the codes of the known faults that may keep data from before this time on the device.
  std::vector<std::string> holding_faults(Nanoseconds until) const;
  // Whether it is late by less than `allowance`, and only because the device has not called. The caller checks that a
  // gateway would have answered.
  bool is_excused(Nanoseconds until, Nanoseconds allowance) const;
  bool has_loss() const;
  bool has_incomplete_refill() const;
  // How far back the device can refill. Empty if it keeps nothing, or cannot tell.
  std::optional<Nanoseconds> kept_since() const;
  // `refused`, then the codes of the report and of the balance.
  std::vector<std::string> codes() const;
};

struct FleetTotals {
  std::uint64_t devices = 0;
  std::uint64_t late = 0, alert = 0, never_seen = 0, ok = 0;  // each device is in one of these
  std::uint64_t attention = 0, waiting = 0;                   // of those that are not late
  std::uint64_t backlog_records = 0, backlog_bytes = 0, quarantined = 0;
  std::uint64_t hub_waiting = 0, hub_quarantined = 0, gone = 0, unaccounted = 0, untrusted_times = 0;
  std::optional<Nanoseconds> complete_until{};          // the earliest; empty if that of any device is unknown
  std::uint64_t refused = 0;                            // devices, late or not
  std::uint64_t unknown = 0;                            // see FleetRow::is_unknown()
  bool bytes_are_exact = true;                          // see FleetRow
  std::map<std::string, std::uint64_t> gateway_keys{};  // devices by the key that they use; "" if it is unknown
};

struct FleetView {
  Nanoseconds now{0};
  FleetTotals totals;          // of all devices
  std::vector<FleetRow> rows;  // the worst first
  bool known = true;           // false: the store has not been read yet, and only `totals.devices` is set
  bool current = true;         // false: the store cannot be used now, so this may be out of date
};

// Before the store has been read.
FleetView unknown_fleet_view(std::size_t devices, Nanoseconds now);
// A site without a member has a row only while it has losses, or records at the hub. It does not count as a device.
FleetView make_fleet_view(std::span<const FleetMember> members, const FleetEntries& entries, Nanoseconds now);

FleetTotals totals_of(std::span<const FleetRow> rows);

}  // namespace holdfast
