// What a failed exchange means for a target, whichever API it uses. Shared by the http and s3 targets.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/outcome.h"

namespace holdfast {

// Adds the HTTP status, and the server's error code if there is one, to a retry or a hold.
Outcome with_http_status(Outcome outcome, int status, std::string_view error_code = {});

// Turns a retry or a hold into a hold of the whole target if the response has a Retry-After that is not about this
// record alone.
Outcome apply_retry_after(Outcome outcome, const HttpResponse& response);

// Of an exchange that brought no status, where that says something: the request surely did not arrive, and what is
// wrong is not the record. Nothing: nothing is known.
std::optional<Outcome> outcome_of_fault(const HttpResponse& response);

// Connects to the server of `url` and completes the TLS handshake. Sends no request, because an endpoint could take one
// for a record. Errors are `unavailable`, and code_of() gives their status code.
Result<void> contact_http_server(HttpClient& client, std::string url, std::string proxy_login);

}  // namespace holdfast
