#include "appliance/intake/sources/http/http_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "appliance/base/progress.h"
#include "appliance/intake/sources/http/request_subject.h"
#include "crypto/digest.h"
#include "crypto/text.h"
#include "forwarder/clients/http/producer_method.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kFull = "the spool is full";
constexpr std::string_view kStopping = "holdfast is stopping or reloading";
constexpr Nanoseconds kLineAlertLasts = std::chrono::minutes(10);
// So many requests, each alone and soon after the last, show a producer for which thread switches matter.
constexpr std::uint64_t kLoneRequests = 4;
constexpr Nanoseconds kLoneRequestGap = std::chrono::milliseconds(10);

// "NAME:TOKEN", or "TOKEN:" from clients that send a key as the user.
void offer_login(std::string_view login, std::vector<OfferedToken>& tokens) {
  const std::size_t colon = login.find(':');
  if (colon == std::string_view::npos) return;
  tokens.push_back(token_of_login(login.substr(0, colon), login.substr(colon + 1)));
}

void offer_authorization(std::string_view header, std::vector<OfferedToken>& tokens) {
  const std::string_view scheme = header.substr(0, header.find(' '));
  std::string value(header.substr(std::min(header.size(), header.find_first_not_of(' ', scheme.size()))));
  if (equal_ignoring_case(scheme, "Basic")) {
    value.append((4 - value.size() % 4) % 4, '=');
    if (const auto login = from_base64(value)) offer_login(as_text(*login), tokens);
  } else if (equal_ignoring_case(scheme, "Token")) {
    tokens.push_back({value});
    offer_login(value, tokens);  // as InfluxDB 2 clients log in to version 1
  } else if (equal_ignoring_case(scheme, "Bearer")) {
    tokens.push_back({std::move(value)});
  }
}

// The 401 response, which names the accepted forms.
ServerResponse token_challenge(std::string_view parameter) {
  const std::string in_query = parameter.empty() ? "" : fmt::format(", as the query parameter `{}`", parameter);
  ServerResponse response = error_response(
      401, "unauthorized",
      fmt::format("send a valid token as `Authorization: Bearer TOKEN`, as `X-Api-Key: TOKEN`{}, or in a "
                  "Basic login with the token's name",
                  in_query));
  // Some clients send a login only after they are asked for one.
  response.headers = {{"WWW-Authenticate", "Bearer"}, {"WWW-Authenticate", "Basic realm=\"holdfast\""}};
  return response;
}

// Not counting the token.
bool has_query(const HttpSourceOptions& options, const ServerRequest& request) {
  std::string target = request.target;
  take_parameter(target, options.token_parameter);
  return !query_of(target).empty();
}

// The response to a connection test, such as GET /ping; nothing for any other request. A test carries no data, so
// that its success is never taken for an acknowledgement.
std::optional<ServerResponse> probe_response(const HttpSourceOptions& options, const ServerRequest& request) {
  if (request.method != "GET" && request.method != "HEAD") return std::nullopt;
  const bool has_body = request.header("Transfer-Encoding") || request.header("Content-Length").value_or("0") != "0";
  if (has_body || has_query(options, request)) return std::nullopt;
  const std::string_view path = request.path();
  // InfluxDB's clients expect this status and this header. Load balancers expect 200.
  if (path == "/ping") return ServerResponse{.status = 204, .headers = {{"X-Influxdb-Version", "holdfast"}}};
  if (path == "/" || path == "/health") return ServerResponse{.body = "{\"name\":\"holdfast\",\"status\":\"pass\"}\n"};
  return std::nullopt;
}

// The response that refuses the request's method; nothing if it can submit a message.
std::optional<ServerResponse> method_refusal(const HttpSourceOptions& options, const ServerRequest& request) {
  if (options.speaks_influx && (request.path() == "/query" || request.path() == "/api/v2/query"))
    return error_response(403, "influx_query", "holdfast only takes writes; send queries and statements to InfluxDB");
  if (request.method == "POST" || request.method == "PUT") return std::nullopt;
  if (options.relay && is_kept_method(request.method)) return std::nullopt;
  const char* text = "submit a message with POST, like POST /pump/7";
  if (request.method == "GET") {
    if (options.accept_get && has_query(options, request)) {
      // A page can send a GET without Origin, by loading an image.
      if (!request.header("Sec-Fetch-Site").value_or("").ends_with("-site")) return std::nullopt;
      return error_response(403, "foreign_origin", "web pages may not submit messages");
    }
    text = options.accept_get ? "a GET must have its reading in the query, like GET /pump/7?level=3"
                              : "submit a message with POST, or set accept_get = true to take a GET with a query";
  }
  if (options.relay) text = "holdfast queues POST, PUT, PATCH and DELETE; send other requests to the server itself";
  ServerResponse response = error_response(405, "method_not_allowed", text);
  response.headers.push_back({"Allow", options.accept_get ? "GET, POST, PUT" : "POST, PUT"});
  if (options.relay) response.headers.back().value += ", PATCH, DELETE";
  return response;
}

struct MessagePosition {
  std::uint64_t request;
  std::size_t index;
};

MessagePosition position_of(const Incoming& message) {
  const std::string_view receipt = message.receipt;
  const std::size_t colon = receipt.find(':');
  return {parse_decimal<std::uint64_t>(receipt.substr(0, colon)).value_or(UINT64_MAX),
          parse_decimal<std::size_t>(receipt.substr(colon + 1)).value_or(0)};
}

ServerResponse not_accepting(std::string_view why) {
  return error_response(503, "not_accepting", std::string(why) + "; try again later");
}

// The listener serves no page, so comparing with Host would only admit a page that rebinds its own name.
bool is_foreign(std::string_view origin, const ServerOptions& server) {
  return origin != (server.tls_cert.empty() ? "http://" : "https://") + server.listen.local_text();
}

// Without a length, HTTP takes a request to have no body, so a body that follows it would be acknowledged and lost.
// One with a query and no Content-Type is taken to be complete, like that of `curl -X POST 'URL?id=1'`.
bool needs_length(const ServerRequest& request) {
  const bool has_query = request.target.size() > request.path().size() + 1;
  return request.lacks_length() && (!has_query || request.header("Content-Type"));
}

// A Basic login counts whatever its user is. If the token file cannot be read, any credential may be a token.
bool has_listener_token(ListenerGate& gate, const Header& header) {
  if (!is_relayed_credential(header)) return false;
  std::vector<OfferedToken> tokens{OfferedToken{header.value}};
  for (OfferedToken& one : offered_tokens({"POST", "/", {{"Authorization", header.value}}, {}}, ""))
    tokens.push_back({std::move(one.secret)});
  const auto name = gate.authenticate(tokens);
  return !name || name->has_value();
}

bool has_basic_login(const ServerRequest& request) {
  constexpr std::string_view kScheme = "Basic ";
  return equal_ignoring_case(request.header("Authorization").value_or("").substr(0, kScheme.size()), kScheme);
}

// Other requests are read even while they must be refused, because only the body tells a retry from the next reading.
bool is_refused_unread(const ServerRequest& request) {
  constexpr std::uint64_t kLargestComparedBody = 64 << 10;
  return parse_decimal<std::uint64_t>(request.header("Content-Length").value_or("")).value_or(0) > kLargestComparedBody;
}

std::uint32_t retry_digest(const ServerRequest& request) {
  ByteView content = request.body;
  if (const auto key = request.header("Idempotency-Key")) {
    content = as_bytes(*key);
  } else if (is_refused_unread(request)) {
    content = as_bytes(request.header("Content-Length").value_or(""));
  }
  return 31 * crc32c(as_bytes(request.target)) + crc32c(content);
}

}  // namespace

std::span<const RefusalCause> http_refusal_causes() {
  static constexpr auto kCauses = std::to_array<RefusalCause>({
      {"unauthorized", "the token is missing or unknown", "give the producer a token from token_file"},
      {"foreign_origin", "the request has the Origin header of a web page", "make the producer send no Origin header"},
      {"method_not_allowed", "the method is not allowed",
       "make the producer use POST or PUT, or set accept_get = true for readings in a query"},
      {"influx_query", "an InfluxDB query is no message", "send it to the server itself", RefusalAlerts::never},
      {"length_required", "the request has no Content-Length", "make the producer send Content-Length or chunks"},
      {"too_large", "the body is too large or has too many lines",
       "raise max_body_bytes, or make the producer send less in each request"},
      {"headers_too_large", "the URL and headers are too large", "make the producer send its data in the body"},
      {"malformed", "the request is not valid HTTP/1.1", "check the producer's protocol, port and Content-Length"},
      {"transfer_encoding", "the Transfer-Encoding is not supported",
       "make the producer use only chunked, and name any compression in Content-Encoding"},
      {"invalid_subject", "the path is not a valid subject", "change the producer's URL, or set a fixed subject"},
      {"invalid_key", "the Idempotency-Key is repeated or too long",
       "make the producer send one of at most 1024 bytes"},
      {"encoded_body", "the body cannot be decoded and split into lines",
       "check the producer's Content-Encoding and character set"},
      {"remote_write_encoding", "remote write is not in Snappy", "vmagent changes to it by itself",
       RefusalAlerts::when_repeated},
      {"empty_body", "the body has no lines", "make the producer send at least one line"},
      {"tls_handshake", "the TLS handshake failed",
       "check that the producer supports TLS 1.2, trusts tls_cert and has the right time"},
      {"tls_required", "plain HTTP was sent to a TLS port", "use https:// in the producer's URL"},
      {"tls_not_configured", "TLS was sent to a plain HTTP port",
       "use http:// in the producer's URL, or set tls_cert and tls_key"},
      {"timeout", "the request arrived too slowly or stopped early",
       "check the producer's link and Content-Length, or raise timeout", RefusalAlerts::when_repeated},
      {"incomplete", "the connection ended in the middle of the request",
       "check the producer's link and Content-Length", RefusalAlerts::when_repeated},
      {"too_many_connections", "all connections were in use", "raise max_connections", RefusalAlerts::when_repeated},
      {"busy", "other large requests held all the memory for bodies", "send fewer large requests at a time",
       RefusalAlerts::when_repeated},
      {"not_accepting", "the spool or the quarantine was full, or the token file was unreadable",
       "resolve that alert, and make the producer retry", RefusalAlerts::never},
      {"", "the request is invalid", "repeat the request with curl. The response says what to correct"},
  });
  return kCauses;
}

std::vector<OfferedToken> offered_tokens(const ServerRequest& request, std::string_view parameter) {
  std::vector<OfferedToken> tokens;
  if (const auto header = request.header("Authorization")) offer_authorization(*header, tokens);
  if (const auto header = request.header("X-Api-Key")) tokens.push_back({std::string(*header)});
  if (parameter.empty()) return tokens;
  // Only the first, so that one request cannot try hundreds.
  std::string target = request.target;
  if (auto values = take_parameter(target, parameter); !values.empty()) tokens.push_back({std::move(values.front())});
  return tokens;
}

HttpSource::HttpSource(HttpSourceOptions options)
    : options_(std::move(options)),
      // Without lines, a body is one message, which a producer cannot send in smaller requests.
      gate_(options_.server, options_.token_file, http_refusal_causes(),
            options_.producers_retry && options_.split_lines),
      expander_(options_.server, body_memory_, not_accepting(kStopping),
                [this](ServerRequest request, Respond respond) { submit(std::move(request), std::move(respond)); }) {
  keep_alive();
}

HttpSource::~HttpSource() {
  interrupt();
  expander_.stop();
  decline_rest(kStopping);
}

void HttpSource::keep_alive() {
  std::string listen_error;
  if (!server_) {
    auto started = HttpServer::start(
        options_.server,
        {.handle = [this](ServerRequest request, Respond respond) { submit(std::move(request), std::move(respond)); },
         .screen = [this](const ServerRequest& request, ServerClient& client) { return screen(request, client); },
         .responded =
             [this](int code) {
               ++(code < 300 ? responses_2xx_ : code < 500 ? responses_4xx_ : responses_5xx_);
             },
         .refused = [this](const ServerRefusal& refusal) { gate_.note(refusal); },
         .memory = body_memory_});
    if (started) {
      server_ = std::move(*started);
      listening_ = server_.get();
    } else {
      listen_error = started.error().text;
    }
  }
  gate_.refresh(std::move(listen_error));
}

std::optional<ServerResponse> HttpSource::screen(const ServerRequest& request, ServerClient& client) {
  // First, so that any other refusal is counted under the token's name.
  auto unauthenticated = authenticate(request, client.name);
  if (const auto origin = request.header("Origin"); origin && is_foreign(*origin, options_.server))
    return error_response(403, "foreign_origin", "web pages may not submit messages; send no Origin header");
  if (probe_response(options_, request)) return std::nullopt;
  if (auto refusal = method_refusal(options_, request)) return refusal;
  if (needs_length(request)) return length_required_response();
  if (unauthenticated && unauthenticated->status != 503) return unauthenticated;
  if (has_basic_login(request)) gate_.note_basic_login(client.address);
  if (!is_refused_unread(request)) return std::nullopt;  // submit() checks both again
  if (unauthenticated) return noted(*std::move(unauthenticated), retry_digest(request));
  const std::lock_guard lock(mutex_);
  return refusal_.empty() ? std::nullopt : std::optional(noted(not_accepting(refusal_), retry_digest(request)));
}

ServerResponse HttpSource::noted(ServerResponse response, std::uint32_t digest) {
  if (options_.producers_retry) return response;
  if (response.status == 503) {
    gate_.note_deferred(digest);
  } else if (response.status != 401) {
    gate_.note_accepted(digest);
  }
  return response;
}

std::optional<ServerResponse> HttpSource::authenticate(const ServerRequest& request, std::string& client) {
  if (options_.token_file.empty()) return std::nullopt;
  auto name = gate_.authenticate(offered_tokens(request, options_.token_parameter));
  if (!name) return not_accepting("holdfast cannot read its token file");
  client = std::move(*name).value_or("");
  if (!client.empty()) return std::nullopt;
  return token_challenge(options_.token_parameter);
}

void HttpSource::submit(ServerRequest request, Respond respond) {
  if (auto response = probe_response(options_, request)) {
    const std::lock_guard lock(mutex_);
    return respond(refusal_.empty() ? std::move(*response) : not_accepting(refusal_));
  }
  if (options_.split_lines && !request.body.empty() && has_encoded_body(request.headers)) {
    lone_requests_ = 0;  // the expander's thread cannot end serve_until()
    return expander_.add(std::move(request), std::move(respond));
  }
  const std::uint32_t digest = retry_digest(request);
  std::string client;
  // Again, because the token may have been revoked while the body was read.
  if (auto refusal = authenticate(request, client)) return respond(noted(std::move(*refusal), digest));
  if (options_.relay && !options_.token_file.empty())
    std::erase_if(request.headers, [this](const Header& header) { return has_listener_token(gate_, header); });
  auto parsed = Submission::parse(options_, std::move(request), client);
  auto* submission = std::get_if<Submission>(&parsed);
  if (submission == nullptr) return respond(std::get<ServerResponse>(std::move(parsed)));
  std::unique_lock lock(mutex_);
  if (!refusal_.empty()) return respond(noted(not_accepting(refusal_), digest));
  if (submission->has_carriage_return()) line_alert_until_ = Progress::now() + kLineAlertLasts;
  arrivals_.push_back({std::move(*submission), std::move(respond), digest});
  lock.unlock();
  arrived_.notify_one();
}

void HttpSource::serve_lone_producer(Nanoseconds wait) {
  HttpServer* const server = listening_;
  if (server == nullptr) return;
  if (lone_requests_ < kLoneRequests) return server->resume();
  const auto arrived = [this] {
    const std::lock_guard lock(mutex_);
    return arrivals_.size();
  };
  server->serve_until([&] { return arrived() > 0 || lone_requests_ == 0; }, std::min(wait, kLoneRequestGap));
  if (arrived() != 1) server->resume();
}

bool HttpSource::start_requests(std::size_t messages, Nanoseconds wait) {
  if (wait.count() > 0) serve_lone_producer(wait);
  std::unique_lock lock(mutex_);
  if (wait.count() > 0) {
    arrived_.wait_for(lock, wait, [this] { return interrupted_ || !arrivals_.empty(); });
    const Nanoseconds now = Progress::now();
    const bool is_soon = now - std::exchange(started_at_, now) < kLoneRequestGap;
    lone_requests_ = is_soon && arrivals_.size() == 1 ? lone_requests_ + 1 : 0;
  }
  std::size_t started = 0;
  for (; started < messages && !arrivals_.empty(); arrivals_.pop_front())
    started += started_.emplace_back(std::move(arrivals_.front())).submission.messages_left();
  return started > 0;
}

Result<std::vector<Incoming>> HttpSource::pull(std::size_t max, Nanoseconds wait) {
  std::vector<Incoming> batch;
  for (bool continues = false; continues || batch.size() < max;) {
    if (unfinished_ == first_started_ + started_.size()) {
      if (!start_requests(max - batch.size(), batch.empty() ? wait : Nanoseconds(0))) break;
      if (batch.empty()) batch.reserve(std::min(max, 2 * started_.size()));
    }
    Submission& submission = started_[static_cast<std::size_t>(unfinished_ - first_started_)].submission;
    std::string receipt = std::to_string(unfinished_) + ':' + std::to_string(submission.next_index());
    batch.push_back({.envelope = submission.next_message(origins_),
                     .receipt = std::move(receipt),
                     .wants_fate = true,
                     .stamped_at = submission.stamped_at()});
    if (submission.messages_left() == 0) ++unfinished_;
    continues = submission.continues_batch();
  }
  pulled_ += batch.size();
  return batch;
}

HttpSource::Request& HttpSource::request_of(const Incoming& message) {
  const std::uint64_t index = position_of(message).request - first_started_;
  CHECK(index < started_.size());
  return started_[static_cast<std::size_t>(index)];
}

Result<void> HttpSource::acknowledge(std::span<const Incoming> committed) {
  acknowledged_ += committed.size();
  for (const Incoming& one : committed) {
    Request& request = request_of(one);
    request.submission.note_verdict(position_of(one).index, one);
    respond_if_complete(request);
  }
  forget_answered();
  return {};
}

bool HttpSource::decline(std::span<const Incoming> messages, std::string_view why) {
  for (const Incoming& one : messages) {
    Request& request = request_of(one);
    if (request.submission.messages_left() > 0) ++unfinished_;
    request.submission.decline(not_accepting(why), 1);
    respond_if_complete(request);
  }
  forget_answered();
  return true;
}

void HttpSource::respond_if_complete(Request& request) {
  if (request.submission.is_complete())
    std::exchange(request.respond, {})(noted(request.submission.take_response(), request.digest));
}

void HttpSource::forget_answered() {
  for (; !started_.empty() && !started_.front().respond; ++first_started_) started_.pop_front();
}

void HttpSource::decline_rest(std::string_view why) {
  for (; unfinished_ < first_started_ + started_.size(); ++unfinished_) {
    Request& request = started_[static_cast<std::size_t>(unfinished_ - first_started_)];
    request.submission.decline(not_accepting(why), 0);
    respond_if_complete(request);
  }
  forget_answered();
}

void HttpSource::pause(bool paused) {
  if (paused) decline_rest(kFull);
  const std::lock_guard lock(mutex_);
  if (!interrupted_) refuse_requests(paused ? kFull : "");
}

void HttpSource::interrupt() {
  const std::lock_guard lock(mutex_);
  // The refusals of the stop itself are brief.
  if (!std::exchange(interrupted_, true)) gate_.give_up_retries();
  refuse_requests(kStopping);
  arrived_.notify_all();
}

void HttpSource::refuse_requests(std::string_view why) {
  refusal_ = why;
  if (why.empty()) return;
  for (const Request& request : arrivals_) request.respond(noted(not_accepting(why), request.digest));
  arrivals_.clear();
}

SourceStatus HttpSource::status() const {
  SourceStatus status;
  status.name = options_.name;
  status.pulled = pulled_;
  status.acknowledged = acknowledged_;
  status.counters = {
      {"responses_2xx", responses_2xx_}, {"responses_4xx", responses_4xx_}, {"responses_5xx", responses_5xx_}};
  const std::lock_guard lock(mutex_);
  if (Progress::now() < line_alert_until_) status.alerts.push_back(line_endings_alert());
  gate_.report(status);
  return status;
}

}  // namespace holdfast
