#include "forwarder/targets/sql/sql_time.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "crypto/text.h"
#include "forwarder/targets/sql/sql_number.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

namespace chrono = std::chrono;

constexpr std::size_t kMaxFractionDigits = 9;
constexpr std::string_view kDigits = "0123456789";

struct TimeOfDay {
  chrono::seconds seconds{0};
  std::string_view fraction;  // without trailing zeros
};

// The take functions consume what they read from the front of `text`.
bool take_one_of(std::string_view& text, std::string_view characters) {
  if (text.empty() || characters.find(text.front()) == std::string_view::npos) return false;
  text.remove_prefix(1);
  return true;
}

std::optional<unsigned> take_number(std::string_view& text, std::size_t min_digits, std::size_t max_digits) {
  const std::size_t count = std::min({text.find_first_not_of(kDigits), text.size(), max_digits});
  if (count < min_digits) return std::nullopt;
  const auto number = parse_decimal<unsigned>(text.substr(0, count));
  text.remove_prefix(count);
  return number;
}

std::optional<chrono::sys_days> take_date(std::string_view& text) {
  const auto year = take_number(text, 4, 4);
  const bool separated = take_one_of(text, "-/.");
  const auto month = take_number(text, separated ? 1 : 2, 2);
  if (take_one_of(text, "-/.") != separated) return std::nullopt;
  const auto day = take_number(text, separated ? 1 : 2, 2);
  if (!year || !month || !day) return std::nullopt;
  const auto date = chrono::year(static_cast<int>(*year)) / chrono::month(*month) / chrono::day(*day);
  return date.ok() ? std::optional(chrono::sys_days(date)) : std::nullopt;
}

// hh:mm, hh:mm:ss or hhmmss, the last two with an optional fraction.
std::optional<TimeOfDay> take_time(std::string_view& text) {
  const auto hour = take_number(text, 1, 2);
  const bool separated = take_one_of(text, ":");
  const auto minute = take_number(text, 2, 2);
  const bool has_second = !separated || take_one_of(text, ":");
  const auto second = has_second ? take_number(text, 2, 2) : 0U;
  if (!hour || !minute || !second || *minute > 59 || *second > 60) return std::nullopt;  // 60: a leap second
  TimeOfDay time{chrono::hours(*hour) + chrono::minutes(*minute) + chrono::seconds(*second), {}};
  if (has_second && take_one_of(text, ".")) {
    const std::string_view digits = text.substr(0, text.find_first_not_of(kDigits));
    text.remove_prefix(digits.size());
    time.fraction = digits.substr(0, digits.find_last_not_of('0') + 1);
  }
  return time;
}

std::optional<chrono::minutes> parse_offset(std::string_view text) {
  take_one_of(text, " ");
  if (text.empty() || text == "Z" || text == "z" || text == "UTC" || text == "GMT") return chrono::minutes(0);
  const bool west = text.starts_with('-');
  if (!take_one_of(text, "+-")) return std::nullopt;
  const auto hour = take_number(text, 2, 2);
  take_one_of(text, ":");
  const auto minute = text.empty() ? 0U : take_number(text, 2, 2);
  if (!hour || !minute || *hour > 23 || *minute > 59 || !text.empty()) return std::nullopt;
  const chrono::minutes offset = chrono::hours(*hour) + chrono::minutes(*minute);
  return west ? -offset : offset;
}

// The server reduces the fraction to the column's precision.
std::string format_time_of_day(const TimeOfDay& time) {
  const std::string_view fraction = time.fraction.substr(0, kMaxFractionDigits);
  const auto seconds = time.seconds.count();
  return fmt::format("{:02}:{:02}:{:02}{}{}", seconds / 3600, seconds / 60 % 60, seconds % 60,
                     fraction.empty() ? "" : ".", fraction);
}

std::string format_day(chrono::sys_days midnight) {
  const chrono::year_month_day day(midnight);
  return fmt::format("{:04}-{:02}-{:02}", static_cast<int>(day.year()), static_cast<unsigned>(day.month()),
                     static_cast<unsigned>(day.day()));
}

// "Fri, 02 Jan 2026 03:04:05 GMT": the name of a month and a full year leave no doubt about the order.
bool is_spelled_out(std::string_view text) {
  constexpr unsigned kMinYear = 1500;  // above every offset, such as -1200
  bool month = false, year = false;
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find_first_of(" ,-"));
    text.remove_prefix(std::min(word.size() + 1, text.size()));
    year = year || (word.size() == 4 && parse_decimal<unsigned>(word).value_or(0) >= kMinYear);
    for (const char* name : {"jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"})
      month = month || equal_ignoring_case(word.substr(0, 3), name);
  }
  return month && year;
}

std::optional<std::string> time_text(const SqlType& type, std::string_view text) {
  if (text.find(':') == std::string_view::npos) return std::nullopt;  // a plain number is no time
  const auto time = take_time(text);
  const auto offset = parse_offset(text);
  if (!time || !offset || (offset->count() != 0 && !type.zoned)) return std::nullopt;
  return format_time_of_day(*time).append(type.zoned ? text : "");
}

std::optional<std::string> timestamp_text(const SqlType& type, bool allow_rounding, std::string_view text) {
  const auto date = take_date(text);
  take_one_of(text, "Tt ");
  const auto time = text.empty() ? TimeOfDay() : take_time(text);
  const auto offset = parse_offset(text);
  if (!date || !time || !offset || time->seconds > chrono::days(1)) return std::nullopt;
  const bool only_date = type.kind == SqlType::Kind::date;  // an offset must not move it to another day
  const chrono::sys_seconds utc = *date + time->seconds - (only_date ? chrono::minutes(0) : *offset);
  const auto midnight = chrono::floor<chrono::days>(utc);
  const std::string day_text = format_day(midnight);
  if (only_date)
    return allow_rounding || (utc == midnight && time->fraction.empty()) ? std::optional(day_text) : std::nullopt;
  return day_text + ' ' + format_time_of_day({utc - midnight, time->fraction}) + (type.zoned ? "Z" : "");
}

bool starts_with_iso_date(std::string_view text) {
  return text.find('-') == 4 && take_date(text);
}

std::optional<UnixTimeUnit> evident_unit(const SqlNumber& number, bool negative) {
  constexpr std::int64_t kDigitsOfSeconds = 10, kDigitsOfMilliseconds = 13;
  if (negative) return std::nullopt;
  if (whole_digits(number) == kDigitsOfSeconds) return UnixTimeUnit::seconds;
  if (whole_digits(number) == kDigitsOfMilliseconds) return UnixTimeUnit::milliseconds;
  return std::nullopt;
}

}  // namespace

std::optional<std::string> sql_time_text(const SqlType& type, bool allow_rounding, std::string_view text) {
  if (type.kind == SqlType::Kind::time) return time_text(type, text);
  if (type.zoned && starts_with_iso_date(text)) return std::string(text);  // PostgreSQL also knows zone names
  if (auto converted = timestamp_text(type, allow_rounding, text)) return converted;
  // PostgreSQL reads these forms, but ignores their zone unless the type has one. MySQL refuses them.
  const bool in_utc = type.kind == SqlType::Kind::timestamp && (text.ends_with(" GMT") || text.ends_with(" UTC"));
  if (((type.zoned || in_utc) && is_spelled_out(text)) || text.ends_with("infinity")) return std::string(text);
  return std::nullopt;
}

std::optional<std::string> unix_time_text(std::string_view text, std::optional<UnixTimeUnit> unit) {
  constexpr std::int64_t kFirstSecond = -62'135'596'800, kLastSecond = 253'402'300'799;  // of the years 1 to 9999
  constexpr std::int64_t kMaxDigitsOfSeconds = 12, kNanosecondsInSecond = 1'000'000'000;
  auto number = parse_sql_number(text);
  if (!number) return std::nullopt;
  const bool negative = text.starts_with('-');
  if (!unit) unit = evident_unit(*number, negative);
  if (!unit) return std::nullopt;
  number->exponent -= static_cast<std::int64_t>(*unit);
  if (whole_digits(*number) > kMaxDigitsOfSeconds) return std::nullopt;

  std::int64_t seconds = parse_decimal<std::int64_t>(truncated_digits(*number)).value_or(0);
  const std::string all = truncated_digits(*number, static_cast<int>(kMaxFractionDigits));
  const std::string fraction = all.substr(all.size() - std::min(all.size(), kMaxFractionDigits));
  std::int64_t nanoseconds = parse_decimal<std::int64_t>(fraction).value_or(0);
  if (negative) seconds = -seconds;
  if (negative && nanoseconds != 0) {
    --seconds;
    nanoseconds = kNanosecondsInSecond - nanoseconds;
  }
  if (seconds < kFirstSecond || seconds > kLastSecond) return std::nullopt;

  const chrono::sys_seconds utc{chrono::seconds(seconds)};
  const auto midnight = chrono::floor<chrono::days>(utc);
  std::string decimals = fmt::format("{:09}", nanoseconds);
  decimals.resize(decimals.find_last_not_of('0') + 1);
  return format_day(midnight) + 'T' + format_time_of_day({utc - midnight, decimals}) + 'Z';
}

}  // namespace holdfast
