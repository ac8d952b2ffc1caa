// Parses one entry of `hours`, such as "mon-fri 08:00-17:00". Pure.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "spool/base/result.h"

namespace holdfast {

inline constexpr std::int32_t kSecondsPerDay = 24 * 3600;
inline constexpr std::int32_t kSecondsPerWeek = 7 * kSecondsPerDay;

// The code of an error from Schedule::parse() whose text begins with the entry in quotes.
inline constexpr const char* kBadScheduleEntry = "bad_schedule_entry";

// Seconds since Monday 00:00. `begin` lies within the week; `end` is later, by at most a week.
struct WeekSpan {
  std::int32_t begin = 0, end = 0;
};

// Returns at least one span. An error's text continues a sentence that begins with the entry.
Result<std::vector<WeekSpan>> parse_schedule_entry(std::string_view entry);

}  // namespace holdfast
