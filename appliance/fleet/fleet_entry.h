// What the fleet bucket holds about a device, and its keys and JSON values (docs/fleet.md, "The bucket"). Pure.
//
// A report and a contact have separate keys, so a gateway can record a contact without reading or erasing the report.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "appliance/base/alert.h"
#include "appliance/base/json.h"
#include "forwarder/device_health.h"
#include "spool/base/clock.h"

namespace holdfast {

// One authentic bundle.
struct FleetContact {
  std::string site;
  Nanoseconds at{0};  // since 1970, by the gateway's clock
  std::optional<DeviceHealth> health{};
};

struct FleetEntry {
  std::optional<FleetContact> report;   // the latest bundle with a health report
  std::optional<FleetContact> contact;  // a recent one without
};

// By the fingerprint of the device's key.
using FleetEntries = std::map<std::string, FleetEntry, std::less<>>;

std::string fleet_key(const std::string& fingerprint, const FleetContact& contact);
std::string fleet_value(const FleetContact& contact);
// Ignores foreign keys. A value that is empty or unreadable, as after `nats kv del`, removes the key's previous one.
void apply_fleet_value(FleetEntries& entries, std::string_view key, std::string_view value);

// What the device's own `status` showed. One of an earlier release does not tell an outage from a fault.
Health reported_health(const DeviceHealth& health);

// Appends the fields of a report. All are null if there is none.
void append_health_fields(Json::Fields& fields, const std::optional<DeviceHealth>& health);

}  // namespace holdfast
