#include "appliance/sources/http/submission.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "appliance/base/json.h"
#include "crypto/nonce.h"
#include "spool/base/ascii.h"
#include "spool/record/derived_key.h"
#include "spool/record/payload_field.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxLines = 10'000;  // bounds the response, which has an entry for each
constexpr std::size_t kMaxIdempotencyKey = 1024;

// Credentials, and headers that describe the connection or the client program.
bool is_dropped(std::string_view name) {
  static constexpr std::array<std::string_view, 17> kNames{
      "Authorization",  "X-Api-Key",  "X-Auth-Token", "Set-Cookie", "Host",          "Connection",
      "Keep-Alive",     "Expect",     "TE",           "Trailer",    "Upgrade",       "Transfer-Encoding",
      "Content-Length", "User-Agent", "Origin",       "Referer",    "HTTP2-Settings"};
  static constexpr std::array<std::string_view, 5> kPrefixes{"Cookie", "Proxy-", "Accept", "Sec-", "Holdfast-"};
  if (equal_ignoring_case(name, "Holdfast-Priority")) return false;
  return std::ranges::any_of(kNames, [&](auto other) { return equal_ignoring_case(name, other); }) ||
         std::ranges::any_of(kPrefixes,
                             [&](auto start) { return equal_ignoring_case(name.substr(0, start.size()), start); });
}

// The Idempotency-Key draft standard writes the key in quotes; most clients do not.
void unquote(std::string& key) {
  if (key.size() >= 2 && key.front() == '"' && key.back() == '"') key = key.substr(1, key.size() - 2);
}

std::string refusal_text(const Incoming& message, const FieldPath& field) {
  const Reason reason = message.verdict.reason;
  if (reason == Reason::no_route) return "no route matches the subject; add a [[route]] or change the path";
  if (reason == Reason::no_identity) return "the message has no id; send an Idempotency-Key header";
  if (reason == Reason::too_large) return "the message exceeds spool.max_record_bytes";
  const std::string cause = field.text.empty() ? "" : explain_missing_field(field, message.envelope.payload);
  return cause.empty() ? fmt::format("the message has no usable identity ({})", reason_text(reason)) : cause;
}

// The usual response. Building it as a Json value would take a tenth of the committing thread's time.
std::string accepted_json(std::string_view key, const RecordId& id, bool duplicate) {
  constexpr std::size_t kFraming = 80;  // with the id
  std::string json;
  json.reserve(key.size() + kFraming);
  json += R"({"key":)";
  append_json_string(json, key);
  json.append(R"(,"id":")").append(id.short_hex()).append(R"(","duplicate":)").append(duplicate ? "true}" : "false}");
  return json;
}

}  // namespace

std::variant<Submission, ServerResponse> Submission::parse(const HttpSourceOptions& options, ServerRequest request,
                                                           const std::string& client) {
  auto subject = options.subject.of_path(request.path());
  if (!subject) return error_response(400, "invalid_subject", subject.error().text);
  if (options.split_lines && !equal_ignoring_case(request.header("Content-Encoding").value_or("identity"), "identity"))
    return error_response(415, "encoded_body", "a compressed body cannot be split into lines; send it uncompressed");

  Submission submission(options);
  Envelope& common = submission.common_;
  common.source = options.name;
  common.subject = std::move(*subject);
  common.payload = std::move(request.body);
  common.origin.timestamp_ns = system_clock().wall().since_1970.count();
  bool keyed = false;
  for (Header& header : request.headers) {
    if (equal_ignoring_case(header.name, kIdempotencyKeyHeader)) {
      unquote(header.value);
      if (header.value.empty()) continue;
      if (header.value.size() > kMaxIdempotencyKey || std::exchange(keyed, true))
        return error_response(400, "invalid_key", "send one Idempotency-Key of at most 1024 bytes");
    }
    if (!is_dropped(header.name)) common.headers.push_back(std::move(header));
  }
  if (!client.empty()) common.headers.push_back({std::string(kClientHeader), client});
  if (keyed || request.target != request.path()) common.headers.push_back({std::string(kPathHeader), request.target});
  if (options.split_lines) {
    if (auto refusal = submission.split_lines()) return std::move(*refusal);
  }
  return submission;
}

std::optional<ServerResponse> Submission::split_lines() {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  const std::string_view body = as_text(common_.payload);
  std::size_t offset = body.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0;
  for (std::size_t number = 1; offset < body.size(); ++number) {
    const std::size_t end = std::min(body.find('\n', offset), body.size());
    const std::size_t size = end - offset - (end > offset && body[end - 1] == '\r' ? 1 : 0);
    if (size > 0) lines_.push_back({offset, size, number});
    if (lines_.size() > kMaxLines)
      return error_response(413, "too_large", "the body has more than 10,000 lines; send it in several requests");
    offset = end + 1;
  }
  count_ = lines_.size();
  if (count_ == 0) return error_response(400, "empty_body", "the body has no lines; send at least one");
  return std::nullopt;
}

Envelope Submission::next_message() {
  const std::size_t index = handed_out_++;
  Envelope message;
  if (lines_.empty()) {
    message = std::move(common_);
  } else {
    const Line& line = lines_[index];
    const ByteView payload = ByteView(common_.payload).subspan(line.offset, line.size);
    message = {common_.source, common_.subject, common_.headers, Bytes(payload.begin(), payload.end()), common_.origin};
    for (Header& header : message.headers) {
      if (is_id_header(header.name) && !header.value.empty()) header.value += fmt::format("#{}", line.number);
    }
    // Generated keys then sort in the order of the lines.
    message.origin.timestamp_ns += static_cast<std::int64_t>(index);
  }
  message.origin.sequence = load_le<std::uint64_t>(fresh_nonce().data()) >> 1;
  return message;
}

Submission::MessageResult Submission::result_of(const Incoming& message) const {
  const Verdict& verdict = message.verdict;
  const bool conflict = verdict.reason == Reason::conflict;
  const bool quarantined =
      verdict.kind == VerdictKind::refused || (conflict && options_->on_conflict != OnConflict::forward);
  if (!quarantined) {
    const bool duplicate = verdict.kind == VerdictKind::duplicate;
    const std::string key = conflict ? wire_key(conflict_key(message.key, message.envelope)) : wire_key(message.key);
    return {duplicate ? 200 : 201, accepted_json(key, verdict.id, duplicate)};
  }
  const std::string text = conflict ? "an earlier message has the same key and different content; use a new key"
                                    : refusal_text(message, options_->identity_field);
  const Json::Fields error{{"code", reason_text(verdict.reason)}, {"text", text}};
  const int status = conflict ? 409 : verdict.reason == Reason::too_large ? 413 : 422;
  return {status, json_text(Json::Fields{{"error", error}, {"id", verdict.id.short_hex()}, {"quarantined", true}})};
}

void Submission::note_verdict(const Incoming& message) {
  if (lines_.empty()) {
    result_ = result_of(message);
  } else {
    // The position of a line travels in its timestamp.
    const auto index = static_cast<std::size_t>(message.envelope.origin.timestamp_ns - common_.origin.timestamp_ns);
    results_.resize(lines_.size());
    results_[index] = result_of(message);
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
  ServerResponse response;
  if (lines_.empty()) {
    response.status = result_.status;
    response.body = std::move(result_.json) + '\n';
    return response;
  }
  response.body = "{\"records\":[";
  for (std::size_t index = 0; index < results_.size(); ++index) {
    std::string& json = results_[index].json;
    json.pop_back();
    response.body += fmt::format(R"({}{},"line":{},"status":{}}})", index == 0 ? "" : ",", json, lines_[index].number,
                                 results_[index].status);
    response.status = std::max(response.status, results_[index].status);
  }
  response.body += "]}\n";
  return response;
}

}  // namespace holdfast
