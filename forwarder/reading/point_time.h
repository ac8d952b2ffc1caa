// The time of a record's points at InfluxDB, in nanoseconds since 1970 (P1, P2 and P5 in RULES.md). A retry, a gateway,
// a requeue and a refill give the same result. Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "spool/due.h"

namespace holdfast {

// Of a point that holdfast encodes.
std::int64_t point_time(const DueRecord& record);
// Of the record's first line of line protocol that has none. `site` has accepted the record.
std::int64_t line_time(const DueRecord& record, std::string_view site);

}  // namespace holdfast
