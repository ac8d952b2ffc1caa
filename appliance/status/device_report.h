// The health report that a device puts into its bundles (docs/guides/fleet/fleet.md). It reads the time zone, and the
// age of the spool's directory.
#pragma once

#include <span>

#include "appliance/status/appliance_status.h"
#include "forwarder/device_health.h"
#include "forwarder/target_type.h"
#include "forwarder/uplink/uplink_config.h"

namespace holdfast {

// A gateway gets an empty bundle after so long without a record, so that the fleet view knows the device is alive.
inline constexpr Nanoseconds kHeartbeatEvery = std::chrono::hours(24);

enum class ReportPath : std::uint8_t { network, stick };

// For the gateway behind `target`. `uplinks` are those of the configuration. The backlog is that of this target.
DeviceHealth device_report(const ApplianceStatus& status, const TargetConfig& target,
                           std::span<const UplinkConfig> uplinks, ReportPath path);

// Makes each large file count like one record that was accepted when the file began, so that the hub needs no rule of
// its own (P6 in forwarder/clients/pieces/RULES.md). The report was made from `status`. It may read the spool's index.
void add_large_files(Spool& spool, const ApplianceStatus& status, const std::string& target, DeviceHealth& report);

}  // namespace holdfast
