// A gateway's page, metrics and health checks (docs/reference/fleet-reference.md, "Monitoring").
#pragma once

#include <functional>

#include "appliance/gateway/gateway.h"
#include "appliance/service/web/read_only_server.h"

namespace holdfast {

// Without those of the fleet. `status` is from assess_gateway().
std::string gateway_metrics(const std::string& name, const GatewayStatus& status);

GatewayDetails gateway_details(const Gateway& gateway, const GatewayConfig& config, const Authenticator& authenticator,
                               const FleetView& fleet);
// For /ready; empty if it receives bundles.
std::vector<std::string> why_not_receiving(const GatewayStatus& status);

// Its functions never wait for the network or a target. `gateway` and `authenticator` outlive the result.
// `assessed` returns the status with all alerts.
WebContent gateway_web_content(const Gateway& gateway, const GatewayConfig& config, const Authenticator& authenticator,
                               const std::function<GatewayStatus(const FleetView&)>& assessed);

}  // namespace holdfast
