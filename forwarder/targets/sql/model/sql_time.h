// Converts dates and times to text that means the same under every server setting. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "forwarder/targets/sql/model/sql_options.h"
#include "forwarder/targets/sql/model/sql_type.h"

namespace holdfast {

// The text to send to a timestamp, date or time column, or nothing if `text` is ambiguous or the column would lose its
// date, time or offset. sql_time_parser.h has the syntax. No zone means UTC, and a timestamp is converted to UTC unless
// its type has a zone.
std::optional<std::string> sql_time_text(const SqlType& type, bool allow_rounding, std::string_view text);

// A Unix time as RFC 3339 text in UTC, or nothing if `text` is no number or lies outside the years 1 to 9999. Without a
// unit, only seconds of 10 digits and milliseconds of 13 are accepted, which are the years 2001 to 2286. A smaller
// number could be in either unit, or be an uptime or a date like 20260102.
std::optional<std::string> unix_time_text(std::string_view text, std::optional<UnixTimeUnit> unit);

}  // namespace holdfast
