#include "appliance/intake/sources/http/submission.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <initializer_list>
#include <set>

#include "appliance/base/json.h"
#include "appliance/intake/accepted_key.h"
#include "appliance/intake/read_time.h"
#include "appliance/intake/sources/http/body_expander.h"
#include "appliance/intake/sources/http/request_subject.h"
#include "crypto/plain_digest.h"
#include "forwarder/clients/http/producer_method.h"
#include "forwarder/encoding/json_text.h"
#include "forwarder/encoding/otlp_path.h"
#include "forwarder/encoding/remote_write.h"
#include "forwarder/encoding/stored_credentials.h"
#include "forwarder/producer_request.h"
#include "spool/base/ascii.h"
#include "spool/record/credential_rule.h"
#include "spool/record/identity.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

constexpr std::size_t kMostListedLines = 10'000;  // bounds the response
// Bounds the memory of a request that is committed at once, and how far it can exceed the spool's limits.
constexpr std::size_t kLargestCommit = std::size_t{16} << 20U, kBytesBesideLine = 1024;
constexpr std::size_t kMaxIdempotencyKey = 1024;

bool mentions_any(std::string_view name, std::initializer_list<std::string_view> parts) {
  return std::ranges::any_of(parts, [&](std::string_view part) { return name.find(part) != std::string_view::npos; });
}

bool may_change_with_attempt(std::string_view name) {
  return mentions_any(name, {"attempt",  "b3",      "baggage", "connection", "content-",  "correlation", "date",
                             "encoding", "expect",  "cf-ray",  "datadog",    "telemetry", "holdfast-",   "idempotency",
                             "nonce",    "request", "retry",   "signature",  "time",      "trace"});
}

// The hash is visible in record keys, so it must not let anybody test guesses of a short password.
std::string without_short_password(const std::string& name, const std::string& value) {
  constexpr std::size_t kShortestToken = 20;
  constexpr std::string_view kBasicScheme = "basic ";
  if (mentions_any(name, {"password"}) && value.size() < kShortestToken) return "";
  if (!in_lower_case(value).starts_with(kBasicScheme)) return value;
  const auto decoded = from_base64(value.substr(kBasicScheme.size()));
  const std::string login(decoded ? as_text(*decoded) : std::string_view());
  const std::string user = login.substr(0, login.find(':'));
  return decoded && login.size() - user.size() <= kShortestToken ? user : value;
}

// Unlike is_credential(), it must never change, because it decides what sender_hash() covers.
bool names_sender(std::string_view name) {
  if (name.starts_with("sec-") || mentions_any(name, {"holdfast-", "idempotency", "proxy-"})) return false;
  if (name.starts_with("ce-") || mentions_any(name, {"event-key", "partition", "routing-key"})) return false;
  return mentions_any(name, {"auth", "cookie", "credential", "key", "password", "secret", "session", "token"});
}

// Headers that other sources drop, but by which a server may choose the version of its API.
bool describes_client(std::string_view name) {
  const std::string lower = in_lower_case(name);
  return lower == "user-agent" || (lower.starts_with("accept") && lower != "accept-encoding");
}

// Removes the headers that `Connection` names, which are for the next hop alone (RFC 9110, section 7.6.1). holdfast is
// that hop, so it keeps those that it reads itself: the message's id, its priority and the body's encoding.
void remove_hop_by_hop_headers(std::vector<Header>& headers) {
  std::set<std::string> named;
  for (const Header& header : headers) {
    if (!equal_ignoring_case(header.name, "Connection")) continue;
    for (std::string_view rest = header.value; !rest.empty();)
      named.insert(in_lower_case(trim_ends(take_until(rest, ","), kWhiteSpace)));
  }
  std::erase_if(named, [](const std::string& name) {
    return is_id_header(name) || name == "holdfast-priority" || name == "content-encoding";
  });
  if (named.empty()) return;
  std::erase_if(headers, [&](const Header& header) { return named.contains(in_lower_case(header.name)); });
}

// Separates two producers that use the same Idempotency-Key. It covers the method and the headers, except those that
// usually change with each attempt. It is part of record keys, so it must never change.
std::string sender_hash(const ServerRequest& request) {
  constexpr std::size_t kSenderHashBytes = 8;
  std::multiset<std::string> lines;
  for (const Header& header : request.headers) {
    const std::string name = in_lower_case(header.name);
    if (names_sender(name) || !may_change_with_attempt(name))
      lines.insert(name + ':' + without_short_password(name, header.value));
  }
  const auto hash = blake2b_256({as_bytes(request.method + '\n' + join_each(lines, "\n"))});
  return to_hex(ByteView(hash).first(kSenderHashBytes));
}

// The refusal that makes a client repeat its request in the standard form of its protocol.
// vmagent sends zstd until it is refused, and only VictoriaMetrics reads that. Other senders would drop the samples.
std::optional<ServerResponse> dialect_refusal(const ServerRequest& request) {
  if (!request.header("X-VictoriaMetrics-Remote-Write-Version") ||
      !equal_ignoring_case(request.header("Content-Encoding").value_or(""), "zstd"))
    return std::nullopt;
  return error_response(415, "remote_write_encoding", "remote write must be compressed with Snappy");
}

// For a response that reports success.
std::vector<Header> success_headers_for(const ServerRequest& request) {
  if (is_remote_write_2(request.headers)) return written_counts(as_text(request.body));
  // Elasticsearch's clients report a failure without this header.
  if (request.path().ends_with("/_bulk") || request.header("X-Elastic-Client-Meta") ||
      request.header("Accept").value_or("").starts_with("application/vnd.elasticsearch"))
    return {{"X-Elastic-Product", "Elasticsearch"}};
  return {};
}

bool may_have_influx_string(std::string_view line) {
  return line.find("=\"") != std::string_view::npos && !bare_json_text(line).starts_with('{');
}

// Credentials, and headers that describe the connection or the client program.
bool is_dropped(std::string_view name) {
  static constexpr std::array<std::string_view, 19> kNames{
      "Authorization",  "X-Api-Key",  "Api-Key", "ApiKey",  "X-Auth-Token",  "Set-Cookie", "Host",
      "Connection",     "Keep-Alive", "Expect",  "TE",      "Trailer",       "Upgrade",    "Transfer-Encoding",
      "Content-Length", "User-Agent", "Origin",  "Referer", "HTTP2-Settings"};
  static constexpr std::array<std::string_view, 5> kPrefixes{"Cookie", "Proxy-", "Accept", "Sec-", "Holdfast-"};
  if (equal_ignoring_case(name, "Holdfast-Priority")) return false;
  return std::ranges::any_of(kNames, [&](auto other) { return equal_ignoring_case(name, other); }) ||
         std::ranges::any_of(kPrefixes,
                             [&](auto start) { return equal_ignoring_case(name.substr(0, start.size()), start); });
}

void store_header(Header&& header, bool relays, std::vector<Header>& stored) {
  if (relays && is_relayed_credential(header)) {
    header.name.insert(0, kCredentialPrefix);
  } else if (is_dropped(header.name) && !(relays && describes_client(header.name))) {
    return;
  }
  stored.push_back(std::move(header));
}

// The Idempotency-Key draft standard writes the key in quotes; most clients do not.
void unquote(std::string& key) {
  if (key.size() >= 2 && key.front() == '"' && key.back() == '"') key = key.substr(1, key.size() - 2);
}

// After a conversion to UTF-8. The old charset would make an endpoint misread the payload.
void declare_utf8(std::vector<Header>& headers) {
  constexpr std::string_view kCharset = "charset=";
  for (Header& header : headers) {
    if (!equal_ignoring_case(header.name, "Content-Type")) continue;
    const std::size_t at = in_lower_case(header.value).find(kCharset);
    if (at == std::string::npos) continue;
    const std::size_t begin = at + kCharset.size();
    header.value.replace(begin, header.value.find(';', begin) - begin, "utf-8");
  }
}

bool is_json_over_several_lines(std::string_view body) {
  const std::string_view json = bare_json_text(body);
  return (json.starts_with('{') || json.starts_with('[')) && json.find('\n') != std::string_view::npos &&
         parse_json(json).has_value();
}

std::string refusal_text(const Incoming& message, const FieldPath& field) {
  const Reason reason = message.verdict.reason;
  if (reason == Reason::no_route) return "no route matches the subject; add a [[route]] or change the path";
  if (reason == Reason::no_identity) return "the message has no id; send an Idempotency-Key header";
  if (reason == Reason::too_large) return "the message exceeds spool.max_record_bytes";
  if (reason == Reason::not_json && has_encoded_body(message.envelope.headers))
    return "payload_field cannot read a compressed body; send it uncompressed, or set split = \"lines\"";
  const std::string cause = field.text.empty() ? "" : explain_missing_field(field, message.envelope.payload);
  return cause.empty() ? fmt::format("the message has no usable identity ({})", reason_text(reason)) : cause;
}

// The usual response. Building it as a Json value would take a tenth of the committing thread's time.
std::string accepted_json(std::string_view key, const RecordId& id, std::optional<RecordFate> of_duplicate) {
  constexpr std::size_t kFraming = 80;  // with the id
  std::string json;
  json.reserve(key.size() + kFraming);
  json += R"({"key":)";
  append_json_string(json, key);
  json.append(R"(,"id":")").append(id.short_hex()).append(R"(","duplicate":)");
  if (!of_duplicate) return std::move(json.append("false}"));
  return std::move(json.append(R"(true,"state":")").append(fate_name(*of_duplicate)).append("\"}"));
}

}  // namespace

// A relay loses nothing if it takes a harmless header for one, because its API still gets it.
bool is_relayed_credential(const Header& header) {
  const std::string lower = in_lower_case(header.name);
  const bool has_login_word = names_sender(lower) && !lower.ends_with("author") && !mentions_any(lower, {"keyword"});
  return !lower.starts_with("sec-") && !lower.starts_with("holdfast-") && !lower.starts_with("proxy-") &&
         (has_login_word || is_credential(header.name, header.value));
}

Result<std::optional<std::string_view>> BodyLines::next(std::string_view body) {
  std::string_view rest = body.substr(offset_), line;
  while (line.empty()) {
    auto found = splitter_.next(rest, true);
    if (!found || !*found) return found;
    line = **found;
    ++number_;
  }
  if (keeps_points_whole_ && !splitter_.encoding().is_utf16() && may_have_influx_string(line)) {
    rest = body.substr(static_cast<std::size_t>(line.data() - body.data()));
    line = rest.substr(0, std::max(line.size(), influx_point_size(rest)));
    rest.remove_prefix(line.size());
    take_until(rest, "\n");
  }
  offset_ = body.size() - rest.size();
  return std::optional(line);
}

std::variant<Submission, ServerResponse> Submission::parse(const HttpSourceOptions& options, ServerRequest request,
                                                           const std::string& client) {
  // InfluxDB's clients, such as Home Assistant's, test their connection with a write that has no points.
  if (options.speaks_influx && is_influx_write_path(request.path()) &&
      as_text(request.body).find_first_not_of("\r\n") == std::string_view::npos) {
    ServerResponse nothing_to_store;
    nothing_to_store.status = 204;
    return nothing_to_store;
  }
  if (auto refusal = dialect_refusal(request)) return *std::move(refusal);
  take_parameter(request.target, options.token_parameter);
  // Like a login in a header, it would replace the target's.
  if (options.speaks_influx && !options.relay && !request.body.empty()) {
    for (const char* login_parameter : {"u", "p"}) take_parameter(request.target, login_parameter);
  }
  auto subject = options.subject.of_path(request.path(), options.name, options.relay);
  if (!subject) return error_response(400, "invalid_subject", subject.error().text);
  const ByteView query = as_bytes(query_of(request.target));
  Submission submission(options);
  submission.has_body_and_query_ = !request.body.empty() && !query.empty();
  if (request.body.empty() && !query.empty()) {
    request.body.assign(query.begin(), query.end());
    std::erase_if(request.headers, [](const Header& one) { return equal_ignoring_case(one.name, "Content-Encoding"); });
  }

  submission.success_ = success_for(options, request);
  submission.success_headers_ = success_headers_for(request);
  Envelope& common = submission.common_;
  common.source = options.name;
  common.subject = std::move(*subject);
  common.payload = std::move(request.body);
  const Nanoseconds now = system_clock().monotonic(), wall = system_clock().wall().since_1970;
  const Nanoseconds age = take_message_age(request.headers, now);
  common.origin.timestamp_ns = (wall - age).count();
  submission.stamped_at_ = now - age;
  std::string sender = client;
  if (options.relay && request.header(kIdempotencyKeyHeader)) sender += kSenderMark + sender_hash(request);
  if (options.relay) remove_hop_by_hop_headers(request.headers);  // after the hash, which has always covered them
  const bool is_numbered = request.header(kNumberedLinesHeader).has_value();
  bool keyed = false;
  for (Header& header : request.headers) {
    if (equal_ignoring_case(header.name, kIdempotencyKeyHeader)) {
      unquote(header.value);
      if (header.value.empty()) continue;
      if (header.value.size() > kMaxIdempotencyKey || std::exchange(keyed, true))
        return error_response(400, "invalid_key", "send one Idempotency-Key of at most 1024 bytes");
      if (is_numbered) submission.first_line_ = line_number_of(header.value);
      if (submission.first_line_) header.value.erase(header.value.rfind('#'));
    }
    store_header(std::move(header), options.relay, common.headers);
  }
  if (!sender.empty()) common.headers.push_back({std::string(kClientHeader), std::move(sender)});
  if (options.relay && request.method != "GET") common.headers.push_back({std::string(kMethodHeader), request.method});
  if (keyed || request.target != request.path() || !subject_implies_path(common.subject, request.path()))
    common.headers.push_back({std::string(kPathHeader), request.target});
  if (is_numbered) {
    if (!submission.first_line_ || has_encoded_body(common.headers))
      return error_response(400, "invalid_key",
                            "numbered lines need a key like ID#1, and a body that is not compressed");
    if (auto refusal = submission.split_lines()) return std::move(*refusal);
  } else if (options.split_lines && !(options.speaks_influx && is_json_over_several_lines(as_text(common.payload)))) {
    if (is_influx_write_path(request.path())) submission.point_time_.emplace();
    if (auto refusal = submission.split_lines()) return std::move(*refusal);
  }
  return submission;
}

Submission::Success Submission::success_for(const HttpSourceOptions& options, const ServerRequest& request) {
  if (options.success_status == 0 || request.header(kFullResponseHeader)) return Success::standard;
  // These clients parse the response as a message of their own protocol, in which an empty one means success.
  if (in_lower_case(request.header("Content-Type").value_or("")).find("protobuf") != std::string::npos)
    return Success::protobuf;
  return is_otlp_path(request.path()) ? Success::otlp_json : Success::configured;
}

std::optional<ServerResponse> Submission::split_lines() {
  const std::string_view body = as_text(common_.payload);
  BodyLines lines = lines_.emplace(options_->speaks_influx && !first_line_, options_->encoding);
  const bool lists_lines = !options_->speaks_influx && options_->success_status != 204;
  for (count_ = 0;;) {
    const auto line = lines.next(body);
    if (!line) return error_response(415, "encoded_body", line.error().text);
    if (!*line) break;
    if (lines.splitter().converts()) {
      if (const auto converted = lines.splitter().payload(**line); !converted)
        return error_response(415, "encoded_body", fmt::format("line {}: {}", lines.number(), converted.error().text));
    }
    if (++count_ > kMostListedLines && lists_lines)
      return error_response(413, "too_large", "the body has more than 10,000 lines; send it in several requests");
  }
  if (lines.splitter().converts()) declare_utf8(common_.headers);
  has_carriage_return_ = lines.splitter().saw_carriage_return();
  std::uint64_t beside_line = kBytesBesideLine + common_.subject.size();
  for (const Header& header : common_.headers) beside_line += header.name.size() + header.value.size();
  is_one_commit_ = body.size() + (count_ * beside_line) <= kLargestCommit;
  if (count_ == 0) return error_response(400, "empty_body", "the body has no lines; send at least one");
  return std::nullopt;
}

Envelope Submission::next_message(OriginCounter& origins) {
  const std::size_t index = handed_out_++;
  Envelope message;
  if (!lines_) {
    message = std::move(common_);
  } else {
    // split_lines() has tried both calls.
    const auto line = lines_->next(as_text(common_.payload));
    CHECK(line.ok() && line->has_value());
    auto payload = lines_->splitter().payload(**line);
    CHECK(payload.ok());
    results_.emplace_hint(results_.end(), index, LineResult{lines_->number()});
    message = {common_.source, common_.subject, common_.headers, *std::move(payload), common_.origin};
    // A source that splits lines gives a request of one line the suffix "#1".
    const std::string suffix =
        first_line_ ? fmt::format("#{}{}", *first_line_ + lines_->number() - 1, options_->split_lines ? "#1" : "")
                    : fmt::format("#{}", lines_->number());
    for (Header& header : message.headers) {
      if (is_id_header(header.name) && !header.value.empty()) header.value += suffix;
    }
  }
  if (has_body_and_query_) mark_payload_as_body(message);
  message.origin = origins.next(message.origin.timestamp_ns);
  if (point_time_)
    message.origin.timestamp_ns = point_time_->time_of(as_text(message.payload), message.origin.timestamp_ns);
  if (messages_left() == 0) point_time_.reset();
  return message;
}

Submission::MessageResult Submission::result_of(const Incoming& message) const {
  if (message.ignored) return {200, R"({"ignored":true})"};
  const Verdict& verdict = message.verdict;
  const bool conflict = verdict.reason == Reason::conflict;
  if (const auto key = accepted_key(message, options_->on_conflict)) {
    const bool duplicate = verdict.kind == VerdictKind::duplicate;
    return {duplicate ? 200 : 201,
            accepted_json(*key, verdict.id, duplicate ? std::optional(message.fate) : std::nullopt)};
  }
  const std::string text = conflict ? "an earlier message has the same key and different content; use a new key"
                                    : refusal_text(message, options_->identity_field);
  const Json::Fields error{{"code", reason_text(verdict.reason)}, {"text", text}};
  const int status = conflict ? 409 : verdict.reason == Reason::too_large ? 413 : 422;
  return {status, json_text(Json::Fields{{"error", error}, {"id", verdict.id.short_hex()}, {"quarantined", true}})};
}

void Submission::note_verdict(std::size_t index, const Incoming& message) {
  MessageResult result = result_of(message);
  if (!lines_) {
    result_ = std::move(result);
  } else {
    result_.status = std::max(result_.status, result.status);
    // Of a longer request, only refused lines are listed.
    if (count_ <= kMostListedLines || (result.status >= 300 && ++refused_lines_ <= kMostListedLines)) {
      results_.at(index).result = std::move(result);
    } else {
      results_.erase(index);
    }
  }
  ++finished_;
}

void Submission::decline(ServerResponse refusal, std::size_t returned) {
  refusal_ = std::move(refusal);
  finished_ += returned + messages_left();
  handed_out_ = count_;
}

ServerResponse Submission::take_response() {
  if (refusal_) return *refusal_;
  ServerResponse response = standard_response();
  if (response.status < 300) response.headers = std::move(success_headers_);
  if (success_ == Success::standard || response.status >= 300) return response;
  response.status = options_->success_status;
  if (success_ == Success::otlp_json) response.body = "{}";
  if (success_ == Success::protobuf) response.content_type = "application/x-protobuf";
  if (success_ == Success::protobuf || response.status == 204) response.body.clear();
  return response;
}

ServerResponse Submission::standard_response() {
  ServerResponse response;
  response.status = result_.status;
  if (!lines_) {
    response.body = std::move(result_.json) + '\n';
    return response;
  }
  response.body = "{\"records\":[";
  const char* separator = "";
  for (auto& [index, line] : results_) {
    line.result.json.pop_back();
    response.body += fmt::format(R"({}{},"line":{},"status":{}}})", std::exchange(separator, ","), line.result.json,
                                 line.number, line.result.status);
  }
  response.body += first_line_ ? R"(],"numbered":true)" : "]";
  if (has_carriage_return())
    response.body += fmt::format(R"(,"warning":"{}; {}")", kCarriageReturnProblem, kCarriageReturnRemedy);
  response.body += "}\n";
  return response;
}

}  // namespace holdfast
