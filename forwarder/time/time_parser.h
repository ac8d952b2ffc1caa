// Reads a date, a time of day and a zone from text, for every kind of time column. Pure, and linear in the text.
//
// A date is in ISO 8601's order, or has an English month name and a full year, so its order is never guessed. A signed
// offset has its ISO meaning, also after GMT or UTC.
#pragma once

#include <chrono>
#include <optional>
#include <string_view>

namespace holdfast {

// Whether PostgreSQL may look the name up, like "Europe/Berlin". It would read other text, like "GMT+2", as a POSIX
// rule with the opposite sign.
bool is_server_zone(std::string_view name);

struct WrittenTimeOfDay {
  std::chrono::seconds seconds{0};  // up to 100 hours, because MySQL's TIME is also a duration
  std::string_view fraction;        // without trailing zeros
};

// The views point into the text.
struct WrittenTime {
  std::optional<std::chrono::sys_days> date;
  bool before_christ = false;
  std::optional<WrittenTimeOfDay> time;
  std::optional<std::chrono::seconds> offset;  // east of UTC
  std::string_view zone;                       // without an offset: a name, which may be ambiguous or unknown
  bool offset_may_be_time = false;  // as in "2026-06-01+02:00", whose plus sign could be a form-encoded space
};

// Nothing if a part is invalid, incomplete or repeated, or contradicts another.
std::optional<WrittenTime> parse_written_time(std::string_view text);

}  // namespace holdfast
