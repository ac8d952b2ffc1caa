#include "forwarder/reading/own_time.h"

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <utility>

#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/settings/config_table.h"
#include "forwarder/time/time_parser.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kNanosecondDigits = 9, kMillisecondDigits = 3, kDigitsOfUnixSeconds = 10;
constexpr std::int64_t kSecondsOfADay = 86'400;
constexpr std::string_view kDecimalDigits = "0123456789";

Error bad_own_time(std::string why) {
  return {ErrorKind::invalid, std::move(why)};
}

Result<OwnTime> own_time_at(std::int64_t first, std::int64_t second, std::string_view fraction) {
  if (second > kLastOwnSecond) return bad_own_time("lies after the year 2261");
  std::string digits(fraction);
  digits.resize(kNanosecondDigits, '0');
  const std::int64_t ns = parse_decimal<std::int64_t>(digits).value_or(0);
  return OwnTime{OwnTime::Type::instant, (first * std::nano::den) + ns, (second * std::nano::den) + ns,
                 fraction.size() > kMillisecondDigits};
}

// Whether the digits may also be "%Y%m%d%H", "%y%m%d%H%M" or "%Y%j%H%M%S". No Unix time before 2032 is affected.
bool may_be_calendar_digits(std::string_view digits) {
  const auto has = [digits](std::size_t at, std::string_view least, std::string_view most) {
    const std::string_view part = digits.substr(at, least.size());
    return part >= least && part <= most;
  };
  const auto has_month_to_hour = [&](std::size_t at) {
    return has(at, "01", "12") && has(at + 2, "01", "31") && has(at + 4, "00", "24");
  };
  if (digits.size() != kDigitsOfUnixSeconds)
    return has(0, "1970", "2099") && has(4, "001", "366") && has(7, "00", "24");
  return (has(0, "1970", "2099") && has_month_to_hour(4)) || (has(0, "20", "99") && has_month_to_hour(2));
}

Result<OwnTime> read_unix_time(const TimeSyntax& syntax, std::string_view whole, std::string_view fraction,
                               std::size_t fraction_digits) {
  const std::string digits = std::string(kNanosecondDigits, '0').append(whole).append(fraction);
  const std::size_t point = kNanosecondDigits + whole.size() - fraction_digits;
  const std::int64_t seconds = parse_decimal<std::int64_t>(digits.substr(0, point)).value_or(INT64_MAX);
  if (seconds < syntax.first_second) return OwnTime{OwnTime::Type::implausible};
  return own_time_at(seconds, seconds, std::string_view(digits).substr(point));
}

// The parser leaves out a fraction's trailing zeros, which show how precise the time is.
std::string_view fraction_as_written(std::string_view text, std::string_view fraction) {
  if (fraction.empty()) return text.find(".0000") == std::string_view::npos ? "" : "0000";
  const std::string_view rest = text.substr(static_cast<std::size_t>(fraction.data() - text.data()));
  return rest.substr(0, rest.find_first_not_of(kDecimalDigits));
}

Result<OwnTime> read_written_time(const TimeSyntax& syntax, std::string_view text) {
  const std::optional<LocalZone>& zone = syntax.zone;
  const WrittenTime written = parse_written_time(text).value_or(WrittenTime());
  const WrittenTimeOfDay time = written.time.value_or(WrittenTimeOfDay());
  if (!written.date || written.before_christ || time.seconds > std::chrono::days(1))
    return bad_own_time("is no date and time in a known form; set `time_format`");
  const std::chrono::seconds local = written.date->time_since_epoch() + time.seconds;
  // Before the zone applies, because such a time needs none.
  if (local.count() < syntax.first_second)
    return OwnTime{local.count() >= -kSecondsOfADay ? OwnTime::Type::no_clock : OwnTime::Type::historic};
  if (!written.offset && !written.zone.empty())
    return bad_own_time("names a zone without a fixed offset; write that name into `time_format`, and set `time_zone`");
  const std::chrono::seconds utc = local - written.offset.value_or(std::chrono::seconds(0));
  const auto times = written.offset || !zone ? std::optional(UtcTimes{utc, utc}) : zone->utc_times(local);
  if (!times)
    return bad_own_time("does not exist in " + zone->name() +
                        "; if the sender ignores summer time, set `time_zone` to its offset");
  auto own = own_time_at(times->first.count(), times->second.count(), fraction_as_written(text, time.fraction));
  if (own.ok() && !written.offset) {
    own->is_local = true;
    if (!zone) own->type = OwnTime::Type::lacks_zone;
  }
  return own;
}

Result<OwnTime> read_number_without_unit(const TimeSyntax& syntax, std::string_view text, std::string_view whole,
                                         std::string_view fraction, std::int64_t near_ns) {
  constexpr std::int64_t kLongestUnixStep = 32 * kSecondsOfADay;  // for monthly readings
  constexpr std::size_t kDigitsOfMilliseconds = kDigitsOfUnixSeconds + kMillisecondDigits;
  const std::size_t excess = whole.size() - std::min(whole.size(), kDigitsOfUnixSeconds);
  if (whole.size() >= kDigitsOfUnixSeconds && excess <= kNanosecondDigits && excess % kMillisecondDigits == 0) {
    auto time = read_unix_time(syntax, whole, fraction, excess);
    if (!time.ok() || whole.size() > kDigitsOfMilliseconds || !may_be_calendar_digits(whole) ||
        std::abs((time->first_ns / std::nano::den) - (near_ns / std::nano::den)) <= kLongestUnixStep)
      return time;
    return bad_own_time("may be a date or a Unix time; set `time_format` or `time_unit`");
  }
  if (auto date = read_written_time(syntax, text); date.ok()) return date;
  // It lies in 1970 whatever its unit is.
  if (parse_decimal<std::int64_t>(whole).value_or(INT64_MAX) < kStartOf1971) return OwnTime{OwnTime::Type::implausible};
  // No unit gives it a recent date, so `time_unit` would turn a counter into a date in the 1970s.
  return bad_own_time("is no recent Unix time in any unit; remove `time` if it is a counter, or set `time_format`");
}

}  // namespace

TimeSyntax read_time_syntax(ConfigTable& in) {
  TimeSyntax syntax;
  in.choice<std::optional<std::size_t>>("time_unit", syntax.fraction_digits,
                                        {{"seconds", 0},
                                         {"s", 0},
                                         {"milliseconds", 3},
                                         {"ms", 3},
                                         {"microseconds", 6},
                                         {"us", 6},
                                         {"nanoseconds", 9},
                                         {"ns", 9}});
  if (std::string text; in.text("time_format", text, any_text_rule)) {
    auto format = TimeFormat::parse(text);
    format ? void(syntax.format = *std::move(format)) : in.complain("time_format", format.error().text);
    if (in.has("time_unit")) in.complain("time_format", "conflicts with time_unit; keep one of them", "time_unit");
  }
  if (std::string name; in.text("time_zone", name, any_text_rule)) {
    auto zone = LocalZone::load(name);
    zone ? void(syntax.zone = *std::move(zone)) : in.complain("time_zone", zone.error().text);
  }
  for (const char* key : {"time_unit", "time_format", "time_zone"}) {
    if (in.has(key) && !in.has("time")) in.complain(key, "requires `time`, which says where the time is; add that key");
  }
  return syntax;
}

std::int64_t stand_in_time(std::string_view text) {
  return (std::int64_t{crc32c(as_bytes(text))} + 1) * std::nano::den;
}

Result<OwnTime> read_own_time(const TimeSyntax& syntax, std::string_view text, std::int64_t near_ns) {
  text = trim_blanks(text);
  if (syntax.format) {
    const std::optional<std::string> written = syntax.format->read(text);
    if (!written) return bad_own_time("does not match `time_format`; correct that key");
    return read_written_time(syntax, *written);
  }
  const std::string_view whole = text.substr(0, text.find_first_of(".,"));
  const std::string_view fraction = text.substr(std::min(text.size(), whole.size() + 1));
  const bool is_number = !whole.empty() && whole.find_first_not_of(kDecimalDigits) == std::string_view::npos &&
                         fraction.find_first_not_of(kDecimalDigits) == std::string_view::npos;
  if (!is_number) return read_written_time(syntax, text);
  if (syntax.fraction_digits) return read_unix_time(syntax, whole, fraction, *syntax.fraction_digits);
  return read_number_without_unit(syntax, text, whole, fraction, near_ns);
}

}  // namespace holdfast
