// What a response with a successful status means for a record. Pure.
#pragma once

#include "forwarder/targets/http/http_verdict.h"

namespace holdfast {

Outcome outcome_of_success(const HttpResponse& response, const HttpExpect& expect);

}  // namespace holdfast
