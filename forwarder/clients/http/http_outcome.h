// What a failed exchange means for a target, whichever API it uses. Shared by the target types that use HTTP.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/outcome.h"

namespace holdfast {

// A refusal needs only its status. A success must be complete.
inline bool is_conclusive(const HttpResponse& response) {
  return response.status != 0 && (response.status / 100 != 2 || response.fault == HttpFault::none);
}

struct StatusRule {
  std::vector<int> statuses;
  Outcome outcome;
};
// What a status that is no success means: by the type's `overrides`, or else by the default table. A status that
// neither lists holds the lane with the code `unknown`.
Outcome outcome_of_status(int status, const std::vector<StatusRule>& overrides, const char* unknown = "unknown_error");

// Adds the HTTP status, and the server's error code if there is one, to a retry or a hold.
Outcome with_http_status(Outcome outcome, int status, std::string_view error_code = {});
// Also names tls_cert for a 400 over TLS, which is how nginx refuses a missing or untrusted client certificate.
Outcome with_http_status(Outcome outcome, const HttpResponse& response, std::string_view error_code = {});

// Turns a retry or a hold into a hold of the whole target if the response has a Retry-After that is not about this
// record alone.
Outcome apply_retry_after(Outcome outcome, const HttpResponse& response);

// Of an exchange that brought no status, where that says something: the request surely did not arrive, and what is
// wrong is not the record. Nothing: nothing is known.
std::optional<Outcome> outcome_of_fault(const HttpResponse& response);

// Connects to the server of `url` and completes the TLS handshake. Sends no request, because an endpoint could take one
// for a record. Errors are `unavailable`, and code_of() gives their status code.
Result<void> contact_http_server(HttpClient& client, std::string url, std::string proxy_login);
// The same errors, for the fault of any exchange.
Result<void> result_of_contact(const HttpResponse& response);

}  // namespace holdfast
