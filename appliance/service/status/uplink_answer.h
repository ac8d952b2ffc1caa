// The status of uplinks as JSON. Pure, except that it reads the time zone.
#pragma once

#include "appliance/base/json.h"
#include "forwarder/uplink/uplink_status.h"

namespace holdfast {

// Dates are included only if the uplink trusts the clock.
Json uplink_answer(const UplinkStatus& uplink, const WallTime& now);
// What a target reports about its uplinks.
Json link_answer(const LinkStatus& link);

}  // namespace holdfast
