#include "forwarder/encoding/utc_time.h"

#include <algorithm>
#include <chrono>

namespace holdfast {
namespace {

// Reads fields of fixed places.
class TimeReader {
 public:
  explicit TimeReader(std::string_view text) : rest_(text) {}
  std::int64_t digits(std::size_t count) {
    std::int64_t value = 0;
    const std::string_view field = rest_.substr(0, count);
    if (field.size() != count || field.find_first_not_of("0123456789") != std::string_view::npos) good_ = false;
    for (std::size_t i = 0; good_ && i < field.size(); ++i) value = value * 10 + (field[i] - '0');
    rest_.remove_prefix(field.size());
    return value;
  }
  std::int64_t between(std::size_t count, std::int64_t least, std::int64_t most) {
    const std::int64_t value = digits(count);
    good_ = good_ && value >= least && value <= most;
    return value;
  }
  bool is_next(char c) const { return !rest_.empty() && rest_.front() == c; }
  void skip(char c) {
    good_ = good_ && is_next(c);
    rest_.remove_prefix(rest_.empty() ? 0 : 1);
  }
  // Up to nine digits after the point.
  std::int64_t fraction() {
    const std::size_t count = std::min(rest_.find_first_not_of("0123456789"), rest_.size());
    if (count == 0 || count > 9) good_ = false;
    std::int64_t value = digits(count);
    for (std::size_t i = count; i < 9; ++i) value *= 10;
    return value;
  }
  bool done() const { return good_ && rest_.empty(); }

 private:
  std::string_view rest_;
  bool good_ = true;
};

}  // namespace

std::optional<std::int64_t> parse_time(std::string_view text) {
  TimeReader in(text);
  const std::int64_t year = in.between(4, 1678, 2261);
  in.skip('-');
  const std::int64_t month = in.between(2, 1, 12);
  in.skip('-');
  const std::int64_t day = in.between(2, 1, 31);
  in.skip('T');
  const std::int64_t hour = in.between(2, 0, 23);
  in.skip(':');
  const std::int64_t minute = in.between(2, 0, 59);
  in.skip(':');
  const std::int64_t second = in.between(2, 0, 59);
  std::int64_t ns = 0;
  if (in.is_next('.')) {
    in.skip('.');
    ns = in.fraction();
  }
  std::int64_t offset_minutes = 0;
  if (in.is_next('+') || in.is_next('-')) {
    const bool east = in.is_next('+');
    in.skip(east ? '+' : '-');
    offset_minutes = in.between(2, 0, 23) * 60;
    in.skip(':');
    offset_minutes += in.between(2, 0, 59);
    if (!east) offset_minutes = -offset_minutes;
  } else {
    in.skip('Z');
  }
  const auto date = std::chrono::year(static_cast<int>(year)) / static_cast<int>(month) / static_cast<int>(day);
  if (!in.done() || !date.ok()) return std::nullopt;
  const std::int64_t days = std::chrono::sys_days(date).time_since_epoch().count();
  const std::int64_t minutes = (days * 24 + hour) * 60 + minute - offset_minutes;
  return (minutes * 60 + second) * 1'000'000'000 + ns;
}

std::string format_time(std::int64_t ns_since_1970) {
  constexpr std::int64_t kSecond = 1'000'000'000;
  constexpr std::int64_t kDay = 86'400;
  const std::int64_t ns = ((ns_since_1970 % kSecond) + kSecond) % kSecond;
  const std::int64_t seconds = ns_since_1970 / kSecond - (ns_since_1970 % kSecond < 0 ? 1 : 0);
  const std::int64_t of_day = ((seconds % kDay) + kDay) % kDay;
  const std::chrono::year_month_day date{std::chrono::sys_days(std::chrono::days((seconds - of_day) / kDay))};
  std::string text("0000-00-00T00:00:00.000000000Z");  // by hand: one goes out with every record
  const auto put = [&](std::size_t end, std::int64_t number) {
    for (; number > 0; number /= 10) text[--end] = static_cast<char>('0' + number % 10);
  };
  put(4, static_cast<int>(date.year()));
  put(7, static_cast<unsigned>(date.month()));
  put(10, static_cast<unsigned>(date.day()));
  put(13, of_day / 3600);
  put(16, of_day / 60 % 60);
  put(19, of_day % 60);
  put(29, ns);
  return text;
}

}  // namespace holdfast
