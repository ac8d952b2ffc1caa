// What the clients of particular servers need from a response before they go on. Pure.
#pragma once

#include <optional>
#include <vector>

#include "appliance/base/http/http_message.h"

namespace holdfast {

// The refusal that makes a client repeat its request in the standard form of its protocol.
std::optional<ServerResponse> dialect_refusal(const ServerRequest& request);

// For a response that reports success.
std::vector<Header> success_headers_for(const ServerRequest& request);

}  // namespace holdfast
