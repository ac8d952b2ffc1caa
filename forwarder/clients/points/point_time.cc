#include "forwarder/clients/points/point_time.h"

#include <algorithm>
#include <chrono>
#include <string>

#include "crypto/text.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kNanosecondDigits = 9;
constexpr std::int64_t kLastPointSecond = 9'214'646'399;  // the end of 2261

Error bad_point_time(std::string why) {
  return {ErrorKind::invalid, std::move(why)};
}

Result<std::int64_t> point_nanoseconds(std::optional<std::int64_t> seconds, std::string fraction) {
  if (!seconds || *seconds < 0 || *seconds > kLastPointSecond) return bad_point_time("is not between 1970 and 2261");
  fraction.resize(kNanosecondDigits, '0');
  return (*seconds * std::nano::den) + parse_decimal<std::int64_t>(fraction).value_or(0);
}

bool is_unsigned_decimal(std::string_view text) {
  return text.find_first_not_of("0123456789.") == std::string_view::npos && std::ranges::count(text, '.') <= 1 &&
         text.find_first_of("0123456789") == 0;
}

Result<std::int64_t> read_unix_point_time(std::optional<std::size_t> fraction_digits, std::string_view text) {
  constexpr std::size_t kDigitsOfSeconds = 10, kDigitsOfMilliseconds = 13;
  const std::size_t whole = std::min(text.find('.'), text.size());
  if (!fraction_digits && whole != kDigitsOfSeconds && whole != kDigitsOfMilliseconds)
    return bad_point_time("is a number whose unit is not evident; set point.time_unit");
  std::string digits = std::string(kNanosecondDigits, '0').append(text);
  std::erase(digits, '.');
  const std::size_t point = kNanosecondDigits + whole - (fraction_digits ? *fraction_digits : whole - kDigitsOfSeconds);
  return point_nanoseconds(parse_decimal<std::int64_t>(std::string_view(digits).substr(0, point)),
                           digits.substr(point));
}

Result<std::int64_t> read_written_point_time(const LocalZone& zone, std::string_view text) {
  const WrittenTime written = parse_written_time(text).value_or(WrittenTime());
  const WrittenTimeOfDay time = written.time.value_or(WrittenTimeOfDay());
  if (!written.date || written.before_christ || time.seconds > std::chrono::days(1))
    return bad_point_time("is no date and time in a known form; set point.time_format");
  if (!written.offset && !written.zone.empty()) return bad_point_time("has a zone without a fixed offset");
  const std::chrono::seconds local = written.date->time_since_epoch() + time.seconds;
  if (written.offset) return point_nanoseconds((local - *written.offset).count(), std::string(time.fraction));
  const std::optional<UtcTimes> times = zone.utc_times(local);
  // A choice between the two could overwrite the point of the other hour.
  if (!times || times->first != times->second)
    return bad_point_time((times ? "occurs twice in " : "does not exist in ") + zone.name() +
                          "; have the producer write UTC or an offset");
  return point_nanoseconds(times->first.count(), std::string(time.fraction));
}

}  // namespace

std::int64_t distinct_point_time(const DueRecord& record) {
  constexpr std::int64_t kMillisecond = 1'000'000;
  constexpr std::int64_t kLast = kLastPointSecond * std::nano::den;
  const std::int64_t milliseconds = std::clamp(record.envelope.origin.timestamp_ns, -kLast, kLast) / kMillisecond;
  // Each run counts from a multiple of 2^32 (R5). The golden ratio keeps the numbers of neighbouring runs far apart.
  constexpr std::uint64_t kBetweenRuns = 618'034;
  const std::uint64_t sequence = record.first_accepted().sequence;
  const std::uint64_t number = ((sequence >> 32U) * kBetweenRuns) + (sequence & UINT32_MAX);
  return (milliseconds * kMillisecond) + static_cast<std::int64_t>(number % kMillisecond);
}

Result<std::int64_t> read_point_time(const PointTimeSyntax& syntax, std::string_view text) {
  text = trim_blanks(text);
  if (syntax.format) {
    const std::optional<std::string> written = syntax.format->read(text);
    if (!written) return bad_point_time("does not match point.time_format");
    return read_written_point_time(syntax.zone, *written);
  }
  if (is_unsigned_decimal(text)) return read_unix_point_time(syntax.fraction_digits, text);
  return read_written_point_time(syntax.zone, text);
}

}  // namespace holdfast
