#include "forwarder/encoding/utc_time.h"

#include <cctz/time_zone.h>

#include <chrono>

namespace holdfast {

std::optional<std::int64_t> parse_time(std::string_view text) {
  // cctz also takes blanks, short fields, leap seconds, other offsets and years that overflow. A NATS server does not.
  if (text.size() < 20 || text.find_first_not_of("0123456789-+:.TZ") != std::string_view::npos) return std::nullopt;
  const std::size_t zone = text.size() - (text.ends_with('Z') ? 1 : 6);
  if (text.find_first_of(".Z+-", 16) != 19 || text.find_first_of("Z+-", 19) != zone || zone > 29) return std::nullopt;
  if (text < "1678" || text >= "2262" || text[4] != '-' || text[16] != ':' || text[17] > '5') return std::nullopt;
  cctz::time_point<std::chrono::nanoseconds> time;
  if (!cctz::parse("%Y-%m-%dT%H:%M:%E*S%Ez", std::string(text), cctz::utc_time_zone(), &time)) return std::nullopt;
  return time.time_since_epoch().count();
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
