// Target::contact() for the http and s3 targets.
#pragma once

#include <string>

#include "forwarder/clients/http/http_client.h"

namespace holdfast {

// Connects to the server of `url` and completes the TLS handshake. Sends no request, because an endpoint could take one
// for a record. Errors are `unavailable`, and code_of() gives their status code.
Result<void> contact_http_server(HttpClient& client, std::string url, std::string proxy_login);

}  // namespace holdfast
