// Gives points of InfluxDB's line protocol the time that they lack. A server would use the time of delivery, so that
// the points of an outage would be late, and would overwrite each other. Pure; accepts any bytes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "crypto/bytes.h"

namespace holdfast {

// The time in the unit that the URL's parameter `precision` names, or else in nanoseconds.
std::string influx_time(std::string_view url, std::int64_t ns_since_1970);

// Appends `lines` to `out`, with `time` after each point that has none. Returns whether there was such a point.
bool append_with_influx_times(std::string_view lines, std::string_view time, Bytes& out);

}  // namespace holdfast
