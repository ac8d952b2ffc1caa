// What a response with a successful status means for a record. Pure.
#pragma once

#include <optional>

#include "forwarder/targets/http/http_verdict.h"

namespace holdfast {

Outcome outcome_of_success(const HttpResponse& response, const HttpExpect& expect);

// A repeat would store the record again, and get as large a response. So this returns the beginning of a success that
// exceeds response_bytes, to be judged as if it were complete. Nothing if `expect` or `reject_on` needs the rest.
std::optional<HttpResponse> usable_beginning(const HttpResponse& response, const HttpExpect& expect,
                                             const HttpRules& rules);

}  // namespace holdfast
