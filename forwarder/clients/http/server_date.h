// Reads the time from the Date header of an HTTP response (RFC 9110, section 6.6.1).
#pragma once

#include <optional>
#include <string>

#include "forwarder/clients/http/http_client.h"

namespace holdfast {

// The server's time since 1970 at the end of the exchange. Empty if the response was slow, or may have come from a
// cache, a proxy or a captive portal.
std::optional<Nanoseconds> server_date(const HttpResponse& response, Nanoseconds round_trip);

// As contact_http_server(), but it asks for the date with OPTIONS. The request has no login and its own path, so that
// no endpoint takes it for a record. A server that leaves it unanswered counts as reached.
Result<void> ask_server_date(HttpClient& client, const std::string& url, std::string proxy_login,
                             std::optional<Nanoseconds>& date);

}  // namespace holdfast
