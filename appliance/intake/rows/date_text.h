// Recognises dates and times in text without being told their format. It does not convert them. Pure.
#pragma once

#include <string_view>

namespace holdfast {

// The valid date and time of day in a row's first 256 bytes, together or apart. In doubt a part is empty, because
// callers take equal rows with both for one reading.
struct DateText {
  std::string_view date, time;
  std::string_view number;  // a field that may be a Unix time of the years 2017 to 2033, or an item's number
  bool lacks_year = false;  // as in syslog

  // Beside a date or a time of day, the number is more likely a serial number or a counter.
  bool is_unix_time() const { return !number.empty() && date.empty() && time.empty(); }
};

DateText find_date_text(std::string_view row_text);
bool has_date_and_time(std::string_view row_text);
// A quick test before those: whether it has a colon between digits, or eight digits in a row.
bool may_have_time_of_day(std::string_view row_text);

// Whether the cell begins with the shape of a date or a time, even an invalid one like "00/00/00" or "36:00".
bool begins_with_date_or_time(std::string_view cell);

}  // namespace holdfast
