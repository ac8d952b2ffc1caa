// Chooses the transport of a gateway target.
#pragma once

#include <memory>

#include "forwarder/targets/gateway/gateway_target.h"

namespace holdfast {

// Not yet connected. `patience` must outlive the link.
std::unique_ptr<GatewayLink> make_gateway_link(const GatewayTargetOptions& options, GatewayPatience& patience);

}  // namespace holdfast
