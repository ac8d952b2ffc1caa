// What a request asks for, by its method and target: to store a message, or to test the connection. Pure.
#pragma once

#include <optional>

#include "appliance/base/http/http_message.h"
#include "appliance/intake/sources/http/http_source_options.h"

namespace holdfast {

// The response to a connection test, such as GET /ping; nothing for any other request. A test carries no data, so
// that its success is never taken for an acknowledgement.
std::optional<ServerResponse> probe_response(const HttpSourceOptions& options, const ServerRequest& request);

// The response that refuses the request's method; nothing if it can submit a message.
std::optional<ServerResponse> method_refusal(const HttpSourceOptions& options, const ServerRequest& request);

}  // namespace holdfast
