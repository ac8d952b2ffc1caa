// The connections to an Oracle NoSQL HTTP proxy, and the login session on a secure store.
//
// The wall clock is never read. The proxy gives a token's expiry by the store's clock and does not say what time it is
// there. So a token is renewed by its age on the monotonic clock, and replaced whenever the store refuses it.
//
// By default a store locks an account after 10 failed logins in 10 minutes. A refused login is therefore not repeated
// for some minutes, unless the password file changes.
//
// Errors are `unavailable` and mean that no response arrived. Threads: as HttpClient.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/net/secret_file.h"
#include "forwarder/outcome.h"
#include "forwarder/targets/oracle_nosql/nosql_protocol.h"
#include "forwarder/targets/oracle_nosql/nosql_table.h"

namespace holdfast {

// Maps the failures of the Oracle NoSQL HTTP proxy to outcomes. RESPONSES.md lists them. Pure.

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

// Returns nothing unless the body has a token that can be sent in a header.
std::optional<std::string> read_nosql_token(std::string_view body);

struct NosqlSchema {
  std::string mismatch;  // why the table cannot store one row per key, in holdfast's words; empty if it can
  std::string lifetime;  // the table's TTL, like "30 days"; empty if rows do not expire
};

// Returns nothing if `json` is not a schema.
std::optional<NosqlSchema> read_nosql_schema(std::string_view json, const NosqlTable& table);

struct NosqlOptions {
  std::string endpoint;  // scheme://host:port
  std::string user;      // empty: the store is not secured
  std::string password_file;
  std::string proxy_login_file;  // for client.proxy, which is a forward proxy and not Oracle's
  NosqlRequests requests;
  HttpClientOptions client;
  const Clock* clock = &system_clock();
};

// The reason why no record can be sent now, if there is one. Its kind is hold_target.
using NosqlHold = std::optional<Outcome>;

class NosqlSession {
 public:
  static constexpr Nanoseconds kRenewAfter = std::chrono::hours(1);  // a session lasts 24 hours by default
  // The pause after a refused login doubles up to the default duration of a lockout.
  static constexpr Nanoseconds kFirstLoginPause = std::chrono::minutes(2),
                               kLongestLoginPause = std::chrono::minutes(30);

  // `options` must outlive the session. Does not connect.
  explicit NosqlSession(const NosqlOptions& options);
  ~NosqlSession();
  NosqlSession(const NosqlSession&) = delete;
  NosqlSession& operator=(const NosqlSession&) = delete;

  // Logs in or renews the token if that is due. Call it before a series of requests.
  Result<NosqlHold> authorize();
  // The store has refused the token. The next authorize() logs in.
  void forget_token();

  // `body` must outlive the exchange.
  HttpRequest request(std::string_view body);
  HttpClient& client() { return client_; }

  struct Reply {
    NosqlHold hold;          // if it is set, nothing else is
    NosqlResponse response;  // valid until the next call; may have an error code
  };
  // Authorizes and sends one request. Logs in again and repeats it once if the store refuses the token.
  Result<Reply> call(std::string_view body);

 private:
  Result<NosqlHold> log_in();
  Result<NosqlHold> renew();
  Result<HttpResponse> ask_security(const char* action, const std::string& authorization);
  bool take_token(const HttpResponse& response);

  const NosqlOptions& options_;
  SecretFile password_;
  SecretFile proxy_login_file_;
  HttpClient client_;
  std::string proxy_login_;
  std::string token_;
  Nanoseconds token_taken_at_{0};
  Nanoseconds login_pause_{0};
  Nanoseconds next_login_at_{0};
  FileStamp refused_password_;
  std::uint64_t request_id_ = 0;
  std::string reply_body_;
};

// Turns the outcome of a request that carried no record into a hold of the whole target.
Outcome as_nosql_hold(Outcome outcome);

}  // namespace holdfast
