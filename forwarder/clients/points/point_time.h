// The time of a point, in nanoseconds since 1970. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "forwarder/time/local_time.h"
#include "forwarder/time/time_format.h"
#include "spool/due.h"

namespace holdfast {

// The record's time to the millisecond, with six further digits that count with its spool sequence. InfluxDB
// keeps one point for each series and time, and the rows of a file, for example, all have the same timestamp. The
// sequence is that of the site that accepted the record, so a retry, a gateway and a refill give the same result.
std::int64_t distinct_point_time(const DueRecord& record);

struct PointTimeSyntax {
  // Of a second, in a Unix time. Without it, only seconds of 10 digits and milliseconds of 13 are read.
  std::optional<std::size_t> fraction_digits;
  std::optional<TimeFormat> format;
  LocalZone zone;  // of text without an offset
};

// Reads a producer's time from the years 1970 to 2261. An error's text is the rest of a sentence.
Result<std::int64_t> read_point_time(const PointTimeSyntax& syntax, std::string_view text);

}  // namespace holdfast
