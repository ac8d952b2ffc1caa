#include "forwarder/clients/http/server_date.h"

#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/clients/http/retry_after.h"

namespace holdfast {

std::optional<Nanoseconds> server_date(const HttpResponse& response, Nanoseconds round_trip) {
  // The date is at most so old. That is well below the error at which it overrules the device's clock.
  constexpr Nanoseconds kLongestRoundTrip = std::chrono::seconds(20);
  constexpr std::int64_t kLatestSecond = std::int64_t{1} << 32;  // the year 2106; nanoseconds cannot overflow
  const int status = response.status;
  // 501 is the usual response of a small server to OPTIONS.
  const bool is_from_server = status / 100 == 2 || (status / 100 == 4 && status != 407) || status == 501;
  if (!is_from_server || round_trip > kLongestRoundTrip || response.header("Age").value_or("0") != "0")
    return std::nullopt;
  const auto second = parse_http_date(response.header("Date").value_or(""));
  if (!second || *second < 0 || *second > kLatestSecond) return std::nullopt;
  return std::chrono::seconds(*second) + std::chrono::milliseconds(500);  // the middle of that second
}

Result<void> ask_server_date(HttpClient& client, const std::string& url, std::string proxy_login,
                             std::optional<Nanoseconds>& date) {
  HttpRequest request;
  request.method = "OPTIONS";
  request.url = url.substr(0, url.find_first_of("/?", url.find("//") + 2)) + "/holdfast-time";
  request.proxy_login = std::move(proxy_login);
  const Nanoseconds began = system_clock().monotonic();
  const auto response = client.exchange(std::move(request));
  if (!response.ok()) return response.error();
  date = server_date(*response, system_clock().monotonic() - began);
  return response->may_have_arrived && !outcome_of_fault(*response) ? Result<void>() : result_of_contact(*response);
}

}  // namespace holdfast
