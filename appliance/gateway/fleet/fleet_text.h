// The fleet as JSON, and in words for the terminal and the page. Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/base/json_stream.h"
#include "appliance/gateway/fleet/fleet_view.h"

namespace holdfast {

// A clause about a device that reports this alert: "its disk is slow".
std::string device_alert_phrase(std::string_view code);
// Whether the gateway itself gives this code, and not one of its targets.
bool is_gateway_code(std::string_view code);
// The cause and the remedy of a code with which a gateway refuses or holds records, for the gateway's operator.
Alert explain_refusal(std::string_view code);

// The output of `holdfast fleet --json`. The verdicts are for the time `until`, if there is one.
Json fleet_answer(const FleetView& view, std::optional<Nanoseconds> until = {});
// The indented text of fleet_answer(view), which takes more than a kilobyte for each device.
void stream_fleet_answer(const FleetView& view, const JsonTextSink& sink);

// "12 devices: 1 late, 2 with alerts, 9 ok".
std::string fleet_summary(const FleetTotals& totals);
// "late by 2 h 5 min", "alert", "never seen" or "ok".
std::string fleet_state_text(const FleetRow& row, Nanoseconds now);
// "3 (2 oversize, 1 rejected)".
std::string quarantine_text(const DeviceHealth& health);
// "3 (2 too large for a target, 1 invalid for a target)".
std::string quarantine_in_words(const DeviceHealth& health);
// What is wrong with such a record: "too large for a target".
std::string_view reason_phrase(Reason reason);

// For rows of one FleetView: the names of the gateway's failing or slow targets for which the device waits.
using AwaitedTargets = std::map<const FleetRow*, std::vector<std::string>>;
// "target a", or "targets a and b".
std::string targets_text(const std::vector<std::string>& names);
// Whether the device reports a fault that the hub does not explain.
bool has_own_fault(const FleetRow& row, const AwaitedTargets& awaited);
// Whether a device whose records are held needs nothing but the repair of the hub's targets.
bool depends_only_on_hub(const FleetRow& row, const AwaitedTargets& awaited);

inline constexpr AlertCode kDevicesHeld = "devices_held";
// Alerts that name the devices that are refused, held, late or in need of attention. `view` has all rows.
// Records stay held until their device tries again, so the advice depends on whether a target still fails.
// The targets in `explained` have an alert of their own, so the devices that wait for them get none.
std::vector<Alert> fleet_alerts(const FleetView& view, const AwaitedTargets& awaited = {},
                                const std::set<std::string>& explained = {});

}  // namespace holdfast
