#include "forwarder/targets/sql/model/sql_time.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "crypto/text.h"
#include "forwarder/targets/sql/model/sql_number.h"
#include "forwarder/time/time_parser.h"

namespace holdfast {
namespace {

namespace chrono = std::chrono;

constexpr std::size_t kMaxFractionDigits = 9;

// By hand, because fmt took a tenth of the time of a narrow row.
void append_two_digits(std::string& out, std::int64_t number, char separator) {
  if (number > 99) out.append(std::to_string(number / 100));
  out.push_back(static_cast<char>('0' + (number / 10 % 10)));
  out.push_back(static_cast<char>('0' + (number % 10)));
  if (separator != '\0') out.push_back(separator);
}

// The server reduces the fraction to the column's precision. `text` is what precedes it.
std::string format_time_of_day(const WrittenTimeOfDay& time, std::string text = {}) {
  const auto seconds = time.seconds.count();
  append_two_digits(text, seconds / 3600, ':');
  append_two_digits(text, seconds / 60 % 60, ':');
  append_two_digits(text, seconds % 60, time.fraction.empty() ? '\0' : '.');
  text.append(time.fraction.substr(0, kMaxFractionDigits));
  return text;
}

std::string format_day(chrono::sys_days midnight, char after = '\0') {
  constexpr std::size_t kUsualSize = 36;  // with a time and an offset
  const chrono::year_month_day day(midnight);
  const int year = static_cast<int>(day.year());
  std::string text;
  text.reserve(kUsualSize);
  if (year < 0) text.push_back('-');
  append_two_digits(text, std::abs(year) / 100, '\0');
  append_two_digits(text, std::abs(year) % 100, '-');
  append_two_digits(text, static_cast<unsigned>(day.month()), '-');
  append_two_digits(text, static_cast<unsigned>(day.day()), after);
  return text;
}

std::string format_zone_offset(chrono::seconds offset) {
  if (offset.count() == 0) return "Z";
  const std::string text = (offset.count() < 0 ? '-' : '+') + format_time_of_day({chrono::abs(offset), {}});
  return text.ends_with(":00") ? text.substr(0, text.rfind(':')) : text;
}

std::optional<std::string> time_text(const SqlType& type, const WrittenTime& written) {
  const chrono::seconds offset = written.offset.value_or(chrono::seconds(0));
  if (!written.time || written.date || !written.zone.empty() || (offset.count() != 0 && !type.zoned))
    return std::nullopt;
  return format_time_of_day(*written.time) + (type.zoned ? format_zone_offset(offset) : "");
}

std::optional<std::string> timestamp_text(const SqlType& type, bool allow_rounding, const WrittenTime& written) {
  const WrittenTimeOfDay time = written.time.value_or(WrittenTimeOfDay());
  if (!written.date || time.seconds > chrono::days(1)) return std::nullopt;
  const bool only_date = type.kind == SqlType::Kind::date;  // an offset must not move it to another day
  if (written.offset_may_be_time && !type.zoned) return std::nullopt;
  const bool stays_local = only_date || type.zoned;
  if (!written.zone.empty() && !(stays_local && is_server_zone(written.zone))) return std::nullopt;
  const chrono::seconds offset = written.offset.value_or(chrono::seconds(0));
  const chrono::sys_seconds moment = *written.date + time.seconds - (stays_local ? chrono::seconds(0) : offset);
  const auto midnight = chrono::floor<chrono::days>(moment);
  if (only_date && !allow_rounding && (moment != midnight || !time.fraction.empty())) return std::nullopt;
  if (only_date) return format_day(midnight);
  std::string text = format_time_of_day({moment - midnight, time.fraction}, format_day(midnight, ' '));
  if (type.zoned) text += written.zone.empty() ? format_zone_offset(offset) : ' ' + std::string(written.zone);
  if (written.before_christ) text += " BC";
  return text;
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
  const bool only_time = type.kind == SqlType::Kind::time;
  if (!only_time && (text == "infinity" || text == "-infinity" || text == "+infinity")) return std::string(text);
  const auto written = parse_written_time(text);
  if (!written || (written->before_christ && (only_time || !type.zoned))) return std::nullopt;
  return only_time ? time_text(type, *written) : timestamp_text(type, allow_rounding, *written);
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
  return format_time_of_day({utc - midnight, decimals}, format_day(midnight, 'T')) + 'Z';
}

}  // namespace holdfast
