// Maps the failures of the Oracle NoSQL HTTP proxy to outcomes. RESPONSES.md lists them. Pure.
#pragma once

#include "forwarder/clients/http/http_client.h"
#include "forwarder/outcome.h"
#include "forwarder/targets/oracle_nosql/nosql_protocol.h"

namespace holdfast {

// For a response whose `error` is not 0. Never delivered or duplicate.
Outcome outcome_of_nosql_error(const NosqlResponse& response);

// For an HTTP response that does not contain a response of the protocol. Never delivered or duplicate.
Outcome outcome_of_nosql_status(const HttpResponse& response);

// Whether a new login can fix the error. The request was not executed.
inline bool needs_nosql_login(const NosqlResponse& response) {
  return response.error == kNosqlRetryAuthentication || response.error == kNosqlInvalidAuthorization;
}

// For a call that returns an Error instead of an outcome. The text begins with the status code.
Error error_of_nosql_outcome(const Outcome& outcome);

}  // namespace holdfast
