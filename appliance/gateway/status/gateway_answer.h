// A gateway's answer to `status`. Fields that a device has too have the same names and meaning. Pure.
#pragma once

#include <string>
#include <vector>

#include "appliance/base/json.h"
#include "appliance/gateway/gateway.h"

namespace holdfast {

// Whether a target fails now, as a whole or for some subjects.
bool any_target_fails(const GatewayStatus& status);

// `more` are alerts that do not stop delivery.
Json gateway_status_answer(const GatewayStatus& status, const std::string& name, const std::vector<Alert>& more,
                           std::uint64_t pending_claims = 0);

}  // namespace holdfast
