// The enrolled devices with what the bucket knows about them, the worst first. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "appliance/fleet/fleet_entry.h"
#include "crypto/key_pair.h"

namespace holdfast {

// A line of the gateway's devices file.
struct FleetMember {
  PublicKey key;
  std::string site;
};

// From worst to best.
enum class FleetState : std::uint8_t { late, alert, never_seen, ok };
const char* fleet_state_name(FleetState state);

// Times are since 1970.
struct FleetRow {
  std::string site;
  std::string fingerprint;
  FleetState state = FleetState::never_seen;
  std::optional<Nanoseconds> last_contact, reported_at, expected_by;
  std::optional<DeviceHealth> health;

  Health reported() const { return health ? reported_health(*health) : Health::ok; }
};

struct FleetTotals {
  std::uint64_t devices = 0;
  std::uint64_t late = 0, alert = 0, never_seen = 0, ok = 0;  // each device is in one of these
  std::uint64_t attention = 0, waiting = 0;                   // of those that are not late, by their last report
  std::uint64_t backlog_records = 0, backlog_bytes = 0, quarantined = 0;
};

struct FleetView {
  Nanoseconds now{0};
  FleetTotals totals;          // of all devices
  std::vector<FleetRow> rows;  // of the worst
  bool known = true;           // false: the bucket has not been read yet, and only `totals.devices` is set
  bool current = true;         // false: the bucket cannot be read now, so this may be out of date
};

// Before the bucket has been read.
FleetView unknown_fleet_view(std::size_t devices, Nanoseconds now);
// Entries of devices that are not members are left out.
FleetView make_fleet_view(std::span<const FleetMember> members, const FleetEntries& entries, Nanoseconds now,
                          std::size_t most_rows = SIZE_MAX);

}  // namespace holdfast
