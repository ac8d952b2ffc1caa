#include "appliance/intake/rows/row_time.h"

#include <chrono>

#include "crypto/text.h"
#include "forwarder/time/time_parser.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kRowTimeSecond = 1'000'000'000;
constexpr std::int64_t kLastRowTimeSecond = 9'214'646'399;        // the end of 2261
constexpr std::uint64_t kRowTimeJitter = 60 * kRowTimeSecond;     // a logger that corrects its clock steps back so far
constexpr std::uint64_t kSameSampleWithin = 10 * kRowTimeSecond;  // as for a job that starts a little late
constexpr std::uint64_t kLongestUnixStepSeconds = 2'764'800;      // 32 days, for monthly readings

bool is_same_sample(std::uint64_t one, std::uint64_t other) {
  return (one > other ? one - other : other - one) <= kSameSampleWithin;
}

std::uint64_t nanoseconds_in_fraction(std::string_view digits) {
  std::string padded(digits.substr(0, 9));
  padded.resize(9, '0');
  return parse_decimal<std::uint64_t>(padded).value_or(0);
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
  if (digits.size() != 10) return has(0, "1970", "2099") && has(4, "001", "366") && has(7, "00", "24");
  return (has(0, "1970", "2099") && has_month_to_hour(4)) || (has(0, "20", "99") && has_month_to_hour(2));
}

// Seconds of 10 digits or milliseconds of 13. Another number could be in either unit.
std::optional<std::uint64_t> unix_row_time(std::string_view text, const RowTimeOrder& order) {
  const std::string_view whole = text.substr(0, text.find_first_of(".,"));
  const std::string_view fraction = text.substr(std::min(text.size(), whole.size() + 1));
  if ((whole.size() != 10 && whole.size() != 13) || fraction.find_first_not_of("0123456789") != std::string_view::npos)
    return std::nullopt;
  const auto seconds = parse_decimal<std::uint64_t>(whole.substr(0, 10));
  if (!seconds || *seconds > kLastRowTimeSecond || !parse_decimal<std::uint64_t>(whole)) return std::nullopt;
  const std::uint64_t latest = order.latest / kRowTimeSecond;
  const bool continues = std::max(*seconds, latest) - std::min(*seconds, latest) <= kLongestUnixStepSeconds;
  if (!continues && may_be_calendar_digits(whole)) return std::nullopt;
  return *seconds * kRowTimeSecond + nanoseconds_in_fraction(std::string(whole.substr(10)).append(fraction));
}

std::uint64_t choose_repeated_time(std::uint64_t first, std::uint64_t second, const RowTimeOrder& order) {
  if (order.latest == 0) return first;
  const bool descends = order.earlier > order.latest + kRowTimeJitter;
  const std::uint64_t step = descends ? order.earlier - order.latest : order.latest - order.earlier;
  // An hourly logger writes the same time twice in a row, but so does one with a row for each channel.
  const bool moves_on =
      order.earlier != 0 && is_same_sample(step, second - first) && order.latest_rows >= order.earlier_rows;
  if (descends)
    return second > order.latest + kRowTimeJitter || (is_same_sample(second, order.latest) && moves_on) ? first
                                                                                                        : second;
  return first + kRowTimeJitter < order.latest || (is_same_sample(first, order.latest) && moves_on) ? second : first;
}

std::optional<std::uint64_t> written_row_time(const LocalZone& zone, std::string_view text, const RowTimeOrder& order) {
  const WrittenTime written = parse_written_time(text).value_or(WrittenTime());
  const WrittenTimeOfDay time = written.time.value_or(WrittenTimeOfDay());
  if (!written.date || written.before_christ || time.seconds > std::chrono::days(1)) return std::nullopt;
  if (!written.offset && !written.zone.empty()) return std::nullopt;
  const std::chrono::seconds local = written.date->time_since_epoch() + time.seconds;
  const auto times = written.offset ? std::optional(UtcTimes{local - *written.offset, local - *written.offset})
                                    : zone.utc_times(local);
  if (!times || times->first.count() < 0 || times->second.count() > kLastRowTimeSecond) return std::nullopt;
  const auto exact = [&](std::chrono::seconds seconds) {
    return static_cast<std::uint64_t>(seconds.count()) * kRowTimeSecond + nanoseconds_in_fraction(time.fraction);
  };
  if (times->first == times->second) return exact(times->first);
  return choose_repeated_time(exact(times->first), exact(times->second), order);
}

}  // namespace

std::optional<std::int64_t> read_row_time(const RowTimeOptions& options, std::string_view text, RowTimeOrder& order) {
  std::optional<std::uint64_t> time = options.format ? std::nullopt : unix_row_time(text, order);
  if (!time)
    time = written_row_time(options.zone, options.format ? options.format->read(text).value_or("") : text, order);
  if (!time) return std::nullopt;
  if (!is_same_sample(*time, order.latest)) order = {*time, order.latest, 0, order.latest_rows};
  ++order.latest_rows;
  return static_cast<std::int64_t>(*time);
}

}  // namespace holdfast
