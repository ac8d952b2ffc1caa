#include "forwarder/targets/oracle_nosql/nosql_outcome.h"

#include <fmt/format.h>

#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/code.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxWords = 1024;

Outcome classify_error(const NosqlResponse& response) {
  switch (response.error) {
    case 1:   // unknown operation
    case 21:  // operation not supported
    case kNosqlUnsupportedProtocol:
      return hold_target("protocol_unsupported");
    case 2:
      return hold_target("table_missing");
    case kNosqlIllegalArgument:
      // A secure proxy has no code of its own for a request without a token.
      if (response.message.ends_with("Missing authentication information"))
        return with_detail(hold_target("credentials_refused"),
                           "the proxy requires a login; set user and password_file");
      return hold_lane("row_invalid");
    case 5:  // row size
    case 8:  // request size
      return rejected(Reason::oversize);
    case 6:  // size of the primary key or of an index key
      return rejected(Reason::unencodable);
    case kNosqlInvalidAuthorization:
    case kNosqlRetryAuthentication:
      return hold_target("session_refused");
    case kNosqlNoPermission:
      return hold_target("table_forbidden");
    case 26:   // table not ready
    case 103:  // table busy
      return retry("table_busy");
    case 52:
      return hold_target("table_full");
    default:
      if (response.error >= 50 && response.error < 100) return retry("throttled");
      if (response.error >= 100 && response.error < 125) return retry("server_error");
      return hold_lane("unknown_error");
  }
}

Outcome classify_status(int status) {
  const Outcome wrong_server = hold_target("not_a_nosql_proxy");
  return status / 100 == 2 ? wrong_server : outcome_of_status(status, {{{404, 405, 501}, wrong_server}});
}

}  // namespace

Outcome outcome_of_nosql_error(const NosqlResponse& response) {
  Outcome outcome = classify_error(response);
  if (outcome.kind == OutcomeKind::rejected) {
    outcome.words = response.message.substr(0, kMaxWords);
  } else {
    outcome = with_response(outcome, {.error = fmt::format("NoSQL error {}", response.error)});
  }
  return outcome;
}

Outcome outcome_of_nosql_status(const HttpResponse& response) {
  return with_http_status(apply_retry_after(classify_status(response.status), response), response);
}

Error error_of_nosql_outcome(const Outcome& outcome) {
  return coded_error(ErrorKind::unavailable, outcome.state, explanation(outcome));
}

}  // namespace holdfast
