// The health report that a device puts into its bundles (docs/guides/fleet/fleet.md). It reads the time zone, and the
// age of the spool's directory.
#pragma once

#include <array>
#include <span>

#include "appliance/service/status/appliance_status.h"
#include "appliance/service/status/hub_scope.h"
#include "forwarder/device_health.h"
#include "forwarder/target_type.h"
#include "forwarder/uplink/uplink_config.h"

namespace holdfast {

// A gateway gets an empty bundle after so long without a record, so that the fleet view knows the device is alive.
inline constexpr Nanoseconds kHeartbeatEvery = std::chrono::hours(24);

// With these alerts, a source leaves input unread that it may accept later (B4). The second type can be a mere warning.
inline constexpr std::array<AlertCode, 4> kUnreadFileAlerts{"source_file_blocked", "source_file_changing",
                                                            "source_file_too_large", "source_line_unfinished"};
inline constexpr std::array<AlertCode, 9> kBlockedSourceAlerts{
    "intake_paused",        "mqtt_client_id_conflict", "quarantine_full", "source_hung",         "source_not_connected",
    "source_not_permitted", "source_on_hold",          "source_stalled",  "source_state_unsaved"};

enum class ReportPath : std::uint8_t { network, stick };

// For the gateway behind `target`. `uplinks` are those of the configuration. The backlog is that of this target and its
// siblings. The quarantine and the dropped records are those of the whole spool.
DeviceHealth device_report(const ApplianceStatus& status, const TargetConfig& target,
                           std::span<const UplinkConfig> uplinks, ReportPath path, const HubScope& scope = {});

// The same about only the records that are meant for the hub (B11), with their large files. `status` is of `spool`.
DeviceHealth report_for_hub(Spool& spool, ApplianceStatus status, const TargetConfig& target,
                            std::span<const UplinkConfig> uplinks, ReportPath path, const HubScope& scope);

// Makes each large file count like one record that was accepted when the file began, so that the hub needs no rule of
// its own (P6 in forwarder/clients/pieces/RULES.md). The report was made from `status`. It may read the spool's index.
void add_large_files(Spool& spool, const ApplianceStatus& status, const std::string& target, DeviceHealth& report);

}  // namespace holdfast
