// Converts dates and times to text that means the same under every server setting. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "forwarder/targets/sql/sql_type.h"

namespace holdfast {

// The text to send to a timestamp, date or time column, or nothing if `text` is ambiguous or the column would lose its
// date, time or offset. Accepts ISO 8601. A timestamp is converted to UTC, and no offset means UTC.
std::optional<std::string> sql_time_text(const SqlType& type, bool allow_rounding, std::string_view text);

}  // namespace holdfast
