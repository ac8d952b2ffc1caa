// What the fleet's store holds about a device, and its keys and JSON values (docs/reference/fleet-reference.md, "The
// bucket"). Pure.
//
// A report, a contact and a refusal have separate keys, so a gateway can record one without erasing the others.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/base/heap_optional.h"
#include "appliance/base/json.h"
#include "appliance/gateway/balance/balance_entry.h"
#include "forwarder/device_health.h"
#include "spool/base/clock.h"

namespace holdfast {

// In the stamp that a gateway derives from a stick's records if the report has none.
inline constexpr std::uint32_t kUnknownSpool = 0;
inline constexpr std::size_t kMostFleetHolds = 8;
inline constexpr std::size_t kMostOtherCodes = 4;  // of a hold, so that a value stays below 4 KiB
// By how much the clocks of gateways may differ.
inline constexpr Nanoseconds kGatewayClockSkew = std::chrono::minutes(1);

// Records of one subject that a gateway has left on the device.
struct FleetHold {
  std::string code;
  std::uint16_t subject = 0;  // from a digest
  std::uint64_t records = 0;
  Nanoseconds at{0};
  // If an `unload` has left them on a stick, their highest sequence; otherwise 0. Later records say nothing about them.
  std::uint64_t last_on_stick = 0;
  std::vector<std::string> other_codes{};  // of further targets that lack them
  Nanoseconds oldest{0};                   // when the device accepted the oldest; zero if that is unknown

  void add_code(std::string_view other);
};

// What has happened at the gateways since a report.
struct FleetProgress {
  Nanoseconds report_at{0};
  std::uint64_t settled = 0;  // records of its backlog
  bool released = false;      // the last hold has ended
  // Of the payloads of those records. They took more on the device.
  std::uint64_t settled_bytes = 0;
  // Of `settled`, after a report over a link: from a stick, so the device still has them.
  std::uint64_t unloaded = 0;
  std::uint64_t confirmed = 0;  // at least so many records of any age, by stateless gateways over a link (B8)
};

// One message of a device: a report if it has `health`, a refusal if it has `refused`, or else a contact.
struct FleetContact {
  std::string site;
  Nanoseconds at{0};  // since 1970, by the gateway's clock
  HeapOptional<DeviceHealth> health{};
  bool by_stick = false;
  std::string gateway_key{};  // its id in hexadecimal; empty if unknown
  // Of a report.
  std::uint32_t former_spool = kUnknownSpool;
  std::shared_ptr<const DeviceBound> bound{};  // null without totals
  // Of a contact.
  std::vector<FleetHold> holds{};
  FleetProgress progress{};
  // Of a refusal.
  std::string refused{};  // the code
  bool authentic = false;

  std::uint32_t spool() const { return health && health->stamp ? health->stamp->spool : kUnknownSpool; }
};

struct FleetEntry {
  std::optional<FleetContact> report;   // the newest
  std::optional<FleetContact> contact;  // a recent one
  std::optional<FleetContact> refusal;  // the latest, even if it has ended
  BalanceEntry balance{};

  std::optional<FleetContact>& slot_of(const FleetContact& value);
  std::optional<Nanoseconds> last_contact() const;
  // The refusal, unless a contact has followed it.
  std::optional<FleetContact> open_refusal(Nanoseconds now) const;
  std::string gateway_key() const;
  // Since the current report.
  FleetProgress progress() const;
  const DeviceBound* bound() const { return report ? report->bound.get() : nullptr; }
};

// By the fingerprint of the device's key, or kWholeHub.
using FleetEntries = std::map<std::string, FleetEntry, std::less<>>;

std::string fleet_key(const std::string& fingerprint, const FleetContact& contact);
std::string fleet_value(const FleetContact& contact);
// An empty value, as after `nats kv del`, is unreadable.
enum class UnreadableValue : std::uint8_t { removes_previous, is_skipped };
// Ignores foreign keys.
void apply_fleet_value(FleetEntries& entries, std::string_view key, std::string_view value,
                       UnreadableValue unreadable = UnreadableValue::removes_previous);

// What the device's own `status` showed. One of an earlier release does not tell an outage from a fault.
Health reported_health(const DeviceHealth& health);

// Appends the fields of a report. All are null if there is none.
void append_health_fields(Json::Fields& fields, const std::optional<DeviceHealth>& health);

}  // namespace holdfast
