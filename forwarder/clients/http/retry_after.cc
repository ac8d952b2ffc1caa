#include "forwarder/clients/http/retry_after.h"

#include <curl/curl.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <ctime>
#include <string>

#include "crypto/text.h"

namespace holdfast {

// Sun, 06 Nov 1994 08:49:37 GMT; Sunday, 06-Nov-94 08:49:37 GMT; Sun Nov  6 08:49:37 1994.
std::optional<std::int64_t> parse_http_date(std::string_view text) {
  const std::time_t time = curl_getdate(std::string(text).c_str(), nullptr);
  if (time == -1) return std::nullopt;
  const std::time_t without_leap = text.find(":60") == text.npos ? time : time - 1;
  std::tm utc{};
  if (::gmtime_r(&without_leap, &utc) == nullptr) return std::nullopt;
  if (without_leap != time) utc.tm_sec = 60;
  // libcurl also accepts a missing time or zone, and reads 30 February as a day in March.
  std::array<char, 16> month{}, clock{}, year{};
  std::strftime(month.data(), month.size(), "%b", &utc);
  std::strftime(clock.data(), clock.size(), "%T", &utc);
  std::strftime(year.data(), year.size(), "%Y", &utc);
  if (text.find(month.data()) == text.npos || text.find(clock.data()) == text.npos) return std::nullopt;
  if (!text.ends_with("GMT") && !text.ends_with(year.data())) return std::nullopt;
  return time;
}

std::optional<Nanoseconds> retry_after(const HttpResponse& response) {
  // A longer one is a mistake, and an operator may want to wait for it.
  static constexpr std::int64_t kMost = 24 * 60 * 60;
  const auto asked = response.header("Retry-After");
  if (!asked || asked->empty()) return std::nullopt;
  const auto seconds = [](std::int64_t count) -> Nanoseconds {
    return std::chrono::seconds(std::clamp<std::int64_t>(count, 0, kMost));
  };
  if (asked->find_first_not_of("0123456789") == std::string_view::npos) {
    return seconds(parse_decimal<std::int64_t>(*asked).value_or(kMost));
  }
  const auto then = parse_http_date(*asked);
  const auto now = parse_http_date(response.header("Date").value_or(""));
  if (!then || !now) return std::nullopt;
  return seconds(*then - *now);
}

}  // namespace holdfast
