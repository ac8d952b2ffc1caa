// The limit of targets over HTTP: requests from memory, by libcurl and nothing around it.
#pragma once

#include <cstdint>
#include <span>

#include "forwarder/clients/http/http_client.h"

namespace holdfast {

// Requests a second, `at_once` of them side by side over connections that are kept: these in turn, from the first again
// where `count` is more. Each has a body, and must be answered with `status`.
double plain_http_rate(std::span<const HttpRequest> requests, std::uint64_t count, std::size_t at_once, long status);

}  // namespace holdfast
