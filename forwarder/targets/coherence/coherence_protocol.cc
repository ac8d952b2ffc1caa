#include "forwarder/targets/coherence/coherence_protocol.h"

#include <fmt/format.h>

#include <array>
#include <protozero/pbf_reader.hpp>
#include <protozero/pbf_writer.hpp>

#include "crypto/text.h"
#include "forwarder/clients/http/http_outcome.h"
#include "forwarder/code.h"

namespace holdfast {
namespace {

// Indexed by CoherenceMethod.
constexpr std::array kMethodNames{"putIfAbsent", "put", "get", "remove", "containsKey"};

// Field numbers, which all the requests share.
constexpr protozero::pbf_tag_type kScopeField = 1, kCacheField = 2, kFormatField = 3, kKeyField = 4, kValueField = 5,
                                  kTtlField = 6;
constexpr char kSerializedMark = 0x15;  // precedes the JSON of each key and value

// Indexed by gRPC status code.
constexpr std::array<std::string_view, 17> kStatusNames{
    "OK",        "CANCELLED",      "UNKNOWN",           "INVALID_ARGUMENT",   "DEADLINE_EXCEEDED",
    "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED", "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION",
    "ABORTED",   "OUT_OF_RANGE",   "UNIMPLEMENTED",     "INTERNAL",           "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED"};

constexpr std::size_t kMaxKeptMessage = 512;  // of a server's error text, stored with a rejected record

Outcome login_required() {
  return with_detail(hold_target("credentials_refused"),
                     "the proxy requires a login, which this target does not support; let it accept a client "
                     "certificate instead, and set tls_cert and tls_key");
}

// The proxy reports nearly every error as INTERNAL, so only the message identifies the cause.
Outcome outcome_of_grpc_status(std::string_view status, std::string_view message) {
  const auto mentions = [&](std::string_view text) { return message.find(text) != std::string_view::npos; };
  if (status == "RESOURCE_EXHAUSTED") {
    if (!mentions("exceeds maximum size") && !mentions("larger than max")) return hold_target("no_resources");
    return rejected(Reason::oversize, std::string(message.substr(0, kMaxKeptMessage)));
  }
  if (status == "UNAUTHENTICATED") return login_required();
  if (status == "PERMISSION_DENIED" || mentions("SecurityException")) return hold_target("cache_forbidden");
  if (status == "UNIMPLEMENTED") return hold_target("not_coherence");
  if (status == "UNAVAILABLE") return hold_target("server_error");
  if (status == "CANCELLED" || status == "DEADLINE_EXCEEDED" || status == "ABORTED") return retry("server_error");
  if (mentions("cannot locate ConfigurableCacheFactory")) return hold_target("no_scope");
  if (mentions("cannot find a mapping for cache")) return hold_target("no_cache");
  if (mentions("Cannot find a serializer")) return hold_target("no_json_format");
  if (status != "INTERNAL") return hold_lane("unknown_error");
  // In its hardened mode, the default in Coherence 26, the proxy sends one fixed message for all of these.
  return with_detail(hold_lane("unknown_error"),
                     "possibly a wrong scope or cache, no coherence-json on the proxy, or denied access; see the "
                     "proxy's log, or start it with -Dcoherence.grpc.error-disclosure=diagnostic");
}

Outcome grpc_failure(std::string_view code, std::string_view message) {
  const auto number = parse_decimal<std::uint32_t>(code);
  const std::string_view name = number && *number < kStatusNames.size() ? kStatusNames[*number] : "UNKNOWN";
  Outcome outcome = outcome_of_grpc_status(name, message);
  return outcome.kind == OutcomeKind::rejected ? outcome
                                               : with_response(outcome, {.error = fmt::format("gRPC {}", name)});
}

// From a load balancer or the wrong server: Coherence responds with 200 even to a call that fails.
Outcome outcome_without_grpc(int status) {
  if (status == 401) return login_required();
  if (status == 403) return hold_target("cache_forbidden");
  if (status == 413) return rejected(Reason::oversize);
  if (status == 429) return hold_target("throttled");
  return status / 100 == 5 ? hold_target("server_error") : hold_target("not_coherence");
}

// Returns nothing unless the body is exactly one uncompressed message.
std::optional<std::string_view> grpc_message(std::string_view body) {
  if (body.size() < kGrpcPrefixBytes || body[0] != 0) return std::nullopt;
  std::uint32_t length = 0;
  for (const char byte : body.substr(1, 4)) length = length << 8U | static_cast<unsigned char>(byte);
  if (length != body.size() - kGrpcPrefixBytes) return std::nullopt;
  return body.substr(kGrpcPrefixBytes);
}

// Empty if the field is absent; nothing if the message is malformed.
std::optional<std::string_view> bytes_field(std::string_view message, protozero::pbf_tag_type field) {
  try {
    std::string_view bytes;
    for (protozero::pbf_reader reader(message.data(), message.size()); reader.next();) {
      if (reader.tag() != field) {
        reader.skip();
        continue;
      }
      if (reader.wire_type() != protozero::pbf_wire_type::length_delimited) return std::nullopt;
      const protozero::data_view view = reader.get_view();
      bytes = {view.data(), view.size()};
    }
    return bytes;
  } catch (const protozero::exception&) {
    return std::nullopt;
  }
}

CoherenceReply failed_reply(Outcome outcome) {
  return {std::move(outcome), std::nullopt};
}

CoherenceReply successful_reply(CoherenceMethod method, std::string_view body) {
  const auto message = grpc_message(body);
  if (!message) return failed_reply(hold_target("not_coherence"));
  if (method == CoherenceMethod::contains_key) return {};
  const auto bytes = bytes_field(*message, method == CoherenceMethod::get ? 2 : 1);
  if (!bytes) return failed_reply(hold_target("not_coherence"));
  if (bytes->empty()) return {};
  if (bytes->front() != kSerializedMark) return failed_reply(hold_lane("unknown_error"));
  if (bytes->substr(1) == "null") return {};
  return {std::nullopt, std::string(bytes->substr(1))};
}

}  // namespace

std::string coherence_request_body(const CoherenceOptions& options, std::string_view key, std::string_view value) {
  std::string body(kGrpcPrefixBytes, '\0');
  protozero::pbf_writer message(body);
  const std::string_view mark(&kSerializedMark, 1);
  message.add_string(kScopeField, options.scope);
  message.add_string(kCacheField, options.cache);
  message.add_string(kFormatField, "json");
  message.add_bytes_vectored(kKeyField, mark, key);
  if (!value.empty()) {
    message.add_bytes_vectored(kValueField, mark, value);
    if (options.ttl.count() > 0) message.add_int64(kTtlField, options.ttl / std::chrono::milliseconds(1));
  }
  std::size_t length = body.size() - kGrpcPrefixBytes;
  for (std::size_t index = kGrpcPrefixBytes - 1; index > 0; --index, length >>= 8U)
    body[index] = static_cast<char>(length & 0xffU);
  return body;
}

HttpRequest coherence_request(const CoherenceOptions& options, CoherenceMethod method, const std::string& body) {
  HttpRequest request;
  request.method = "POST";
  request.url = options.url + "/coherence.NamedCacheService/" + kMethodNames[static_cast<std::size_t>(method)];
  request.headers = {{"content-type", "application/grpc"}, {"te", "trailers"}};
  request.body = as_bytes(body);
  return request;
}

HttpClientOptions coherence_client_options(const CoherenceOptions& options) {
  HttpClientOptions client = options.client;
  client.https_only = !options.url.starts_with("http://");
  // A response can hold a stored value, and the server's escapes can double its length.
  client.response_bytes = 2 * options.max_message_bytes;
  return client;
}

std::optional<CoherenceReply> parse_coherence_reply(CoherenceMethod method, const HttpResponse& response) {
  if (auto outcome = outcome_of_fault(response)) return failed_reply(*std::move(outcome));
  if (response.fault == HttpFault::too_large) return failed_reply(hold_lane("value_too_large"));
  if (response.status == 0) return std::nullopt;
  const auto status = response.header("grpc-status");
  if (status && *status != "0")
    return failed_reply(grpc_failure(*status, response.header("grpc-message").value_or("")));
  if (response.status != 200 || !response.header("content-type").value_or("").starts_with("application/grpc"))
    return failed_reply(with_http_status(outcome_without_grpc(response.status), response));
  if (!status || response.fault != HttpFault::none) return std::nullopt;
  return successful_reply(method, response.body);
}

}  // namespace holdfast
