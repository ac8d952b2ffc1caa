#include "forwarder/targets/oracle_nosql/nosql_session.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/json.hpp>

#include "crypto/text.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/code.h"
#include "forwarder/encoding/json_document.h"
#include "forwarder/settings/rules.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr const char* kBinaryContent = "application/octet-stream";

namespace json = boost::json;

constexpr std::size_t kMaxDocument = std::size_t{1} << 20;  // the schema of a table with thousands of columns
constexpr std::size_t kMaxDocumentDepth = 64;
constexpr std::size_t kMaxToken = 4096;  // real ones have about 100 characters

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

// Null if `text` is not JSON or exceeds the limits.
json::value parse_document(std::string_view text) {
  if (text.size() > kMaxDocument) return nullptr;
  return parse_json_document(text, kMaxDocumentDepth);
}

// Null if there is no such column.
const json::value* find_column(const json::array& columns, std::string_view name) {
  for (const json::value& column : columns) {
    if (equal_ignoring_case(json_string_view(json_member(column, "name")), name)) return &column;
  }
  return nullptr;
}

std::string find_mismatch(const json::array& primary_key, const json::array& columns, bool schemaless,
                          const NosqlTable& table) {
  if (primary_key.size() != 1 || !equal_ignoring_case(json_string_view(primary_key.front()), table.key_column))
    return "the table's primary key must be the column " + table.key_column + " alone";
  const json::value* key = find_column(columns, table.key_column);
  if (key == nullptr || json_string_view(json_member(*key, "type")) != "STRING" || json_member(*key, "as uuid") == true)
    return "the column " + table.key_column + " must have the type STRING, without AS UUID";
  if (schemaless) return {};
  const json::value* value = find_column(columns, table.value_column);
  if (value == nullptr) return "the table has no column " + table.value_column;
  if (json_string_view(json_member(*value, "type")) != "JSON")
    return "the column " + table.value_column + " must have the type JSON";
  return {};
}

// `ttl` is like "30 DAYS". Zero means no expiry.
std::string lifetime_of(std::string_view ttl) {
  const auto count = parse_decimal<std::uint64_t>(ttl.substr(0, ttl.find(' ')));
  if (!count || *count == 0) return {};
  return std::to_string(*count) + (ttl.ends_with("HOURS") ? " hour" : " day") + (*count == 1 ? "" : "s");
}

// A response may return a row of the largest size that the proxy accepts.
HttpClientOptions with_response_limit(HttpClientOptions client) {
  client.response_bytes += kMaxNosqlRequest;
  return client;
}

// For a request without a record that did not get the expected response.
Result<NosqlHold> hold_of_failure(const HttpResponse& response) {
  if (const auto hold = outcome_of_fault(response)) return NosqlHold(hold);
  if (!is_conclusive(response)) return Error{ErrorKind::unavailable, http_fault_text(response.fault)};
  return NosqlHold(as_nosql_hold(outcome_of_nosql_status(response)));
}

NosqlHold login_refused() {
  return with_detail(hold_target("credentials_refused"),
                     "the store refused the login; check user and password_file, and whether the account is locked. "
                     "To try again sooner, touch password_file");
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

std::optional<std::string> read_nosql_token(std::string_view body) {
  const json::value document = parse_document(body);
  const std::string_view token = json_string_view(json_member(document, "token"));
  if (!is_printable_word(token, kMaxToken, "")) return std::nullopt;
  return std::string(token);
}

std::optional<NosqlSchema> read_nosql_schema(std::string_view json, const NosqlTable& table) {
  const auto document = parse_document(json);
  const auto* primary_key = json_member(document, "primaryKey").if_array();
  const auto* columns = json_member(document, "fields").if_array();
  if (primary_key == nullptr || columns == nullptr) return std::nullopt;
  return NosqlSchema{find_mismatch(*primary_key, *columns, json_member(document, "jsonCollection") == true, table),
                     lifetime_of(json_string_view(json_member(document, "ttl")))};
}

Outcome as_nosql_hold(Outcome outcome) {
  if (outcome.kind == OutcomeKind::rejected) return hold_target("unknown_error");
  outcome.kind = OutcomeKind::hold_target;
  return outcome;
}

NosqlSession::NosqlSession(const NosqlOptions& options)
    : options_(options),
      password_(options.password_file, SecretKind::password),
      proxy_login_file_(options.proxy_login_file, SecretKind::password),
      client_(with_response_limit(options.client)) {}

NosqlSession::~NosqlSession() {
  forget_token();
  wipe_secret(proxy_login_);
}

void NosqlSession::forget_token() {
  wipe_secret(token_);
  token_.clear();
}

Result<NosqlHold> NosqlSession::authorize() {
  auto proxy_login = proxy_login_file_.read_if_named();
  if (!proxy_login.ok())
    return NosqlHold(with_detail(hold_target("file_unusable"), secret_problem(proxy_login.error())));
  proxy_login_ = std::move(*proxy_login);
  if (options_.user.empty()) return NosqlHold();
  if (token_.empty()) return log_in();
  if (options_.clock->monotonic() - token_taken_at_ >= kRenewAfter) return renew();
  return NosqlHold();
}

Result<NosqlHold> NosqlSession::log_in() {
  const FileStamp stamp = file_stamp(options_.password_file);
  if (stamp != refused_password_) login_pause_ = next_login_at_ = Nanoseconds(0);
  if (options_.clock->monotonic() < next_login_at_) return login_refused();
  const auto password = password_.read();
  if (!password.ok()) return NosqlHold(with_detail(hold_target("file_unusable"), secret_problem(password.error())));

  std::string login = options_.user + ':';
  login.append(*password);
  const auto response = ask_security("login", "Basic " + to_base64(as_bytes(login)));
  wipe_secret(login);
  if (!response.ok()) return response.error();
  if (take_token(*response)) {
    login_pause_ = Nanoseconds(0);
    return NosqlHold();
  }
  if (response->status != 400 && response->status != 401) return hold_of_failure(*response);
  // The proxy reports every failure with 400. This exception means that no storage node has checked the password.
  if (response->body.find("AuthenticationRequiredException") != std::string::npos)
    return NosqlHold(hold_target("login_unavailable"));
  refused_password_ = stamp;
  login_pause_ = std::clamp(2 * login_pause_, kFirstLoginPause, kLongestLoginPause);
  next_login_at_ = options_.clock->monotonic() + login_pause_;
  return login_refused();
}

Result<NosqlHold> NosqlSession::renew() {
  const auto response = ask_security("renew", "Bearer " + token_);
  if (!response.ok()) return response.error();
  if (take_token(*response)) return NosqlHold();
  if (response->status == 0) return hold_of_failure(*response);
  forget_token();  // the session has expired, or the store does not extend sessions
  return log_in();
}

Result<HttpResponse> NosqlSession::ask_security(const char* action, const std::string& authorization) {
  HttpRequest request;
  request.url = options_.endpoint + "/V2/nosql/security/" + action;
  request.headers = {{"Authorization", authorization}};
  request.proxy_login = proxy_login_;
  return client_.exchange(std::move(request));
}

bool NosqlSession::take_token(const HttpResponse& response) {
  if (response.status != 200 || response.fault != HttpFault::none) return false;
  auto token = read_nosql_token(response.body);
  if (!token) return false;
  forget_token();
  token_ = std::move(*token);
  token_taken_at_ = options_.clock->monotonic();
  return true;
}

HttpRequest NosqlSession::request(std::string_view body) {
  HttpRequest request;
  request.method = "POST";
  request.url = options_.endpoint + "/V2/nosql/data";
  request.headers = {{"Content-Type", kBinaryContent},
                     {"Accept", kBinaryContent},
                     {"x-nosql-request-id", std::to_string(++request_id_)}};  // the proxy requires one
  if (!token_.empty()) request.headers.push_back({"Authorization", "Bearer " + token_});
  request.body = as_bytes(body);
  request.proxy_login = proxy_login_;
  return request;
}

Result<NosqlSession::Reply> NosqlSession::call(std::string_view body) {
  for (bool repeated = false;; repeated = true) {
    const auto hold = authorize();
    if (!hold.ok()) return hold.error();
    if (hold->has_value()) return Reply{*hold, {}};
    auto http = client_.exchange(request(body));
    if (!http.ok()) return http.error();
    reply_body_ = std::move(http->body);
    const bool complete = http->status == 200 && http->fault == HttpFault::none;
    const auto response = complete ? read_nosql_response(reply_body_) : std::nullopt;
    if (!response) {
      const auto failure = hold_of_failure(*http);
      if (!failure.ok()) return failure.error();
      return Reply{*failure, {}};
    }
    if (needs_nosql_login(*response)) forget_token();
    if (!needs_nosql_login(*response) || repeated) return Reply{std::nullopt, *response};
  }
}

}  // namespace holdfast
