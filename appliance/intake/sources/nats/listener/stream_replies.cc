#include "appliance/intake/sources/nats/listener/stream_replies.h"

#include <fmt/format.h>

#include "appliance/base/json.h"
#include "crypto/nonce.h"
#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kAccountInfoJson =
    R"({"type":"io.nats.jetstream.api.v1.account_info_response","memory":0,"storage":0,"streams":1,"consumers":0,)"
    R"("limits":{"max_memory":0,"max_storage":-1,"max_streams":1,"max_consumers":0,"max_ack_pending":-1,)"
    R"("memory_max_stream_bytes":-1,"storage_max_stream_bytes":-1,"max_bytes_required":false},)"
    R"("api":{"total":0,"errors":0}})";

std::string json_string_of(std::string_view text) {
  std::string json;
  append_json_string(json, text);
  return json;
}

std::string error_member_json(const JetStreamError& error) {
  return fmt::format(R"("error":{{"code":{},"err_code":{},"description":{}}})", error.status, error.number,
                     json_string_of(error.text));
}

// Whatever a client asks for, these are the settings. No message can be read back, so the stream is empty.
std::string stream_info_json(std::string_view verb, const std::string& stream, std::uint64_t last_sequence) {
  return fmt::format(
      R"({{"type":"io.nats.jetstream.api.v1.stream_{}_response","config":{{"name":{},)"
      R"("description":"A holdfast listener, which stores and forwards messages","subjects":[">"],)"
      R"("retention":"limits","max_consumers":0,"max_msgs":-1,"max_bytes":-1,"max_age":0,"max_msgs_per_subject":-1,)"
      R"("max_msg_size":-1,"discard":"new","storage":"file","num_replicas":1,"duplicate_window":120000000000}},)"
      R"("created":"1970-01-01T00:00:00Z","state":{{"messages":0,"bytes":0,"first_seq":{},)"
      R"("first_ts":"1970-01-01T00:00:00Z","last_seq":{},"last_ts":"1970-01-01T00:00:00Z","consumer_count":0}}}})",
      in_lower_case(verb), json_string_of(stream), last_sequence + 1, last_sequence);
}

std::string stream_list_json(std::string_view verb, std::string_view entry) {
  return fmt::format(
      R"({{"type":"io.nats.jetstream.api.v1.stream_{}_response","total":1,"offset":0,"limit":256,"streams":[{}]}})",
      verb, entry);
}

}  // namespace

std::string nats_greeting_line(const NatsListenerOptions& options) {
  // Clients choose their features by the version.
  const Json info = Json::Fields{{"server_id", "HOLDFAST" + to_hex(fresh_nonce())},
                                 {"server_name", "holdfast"},
                                 {"version", "2.10.0"},
                                 {"go", ""},
                                 {"proto", 1},
                                 {"host", options.server.listen.host},
                                 {"port", int{options.server.listen.port}},
                                 {"headers", true},
                                 {"jetstream", true},
                                 {"max_payload", std::uint64_t{options.server.max_body_bytes}},
                                 {"auth_required", !options.token_file.empty()},
                                 {"tls_required", !options.server.tls_cert.empty()}};
  return "INFO " + json_text(info) + "\r\n";
}

std::string publish_ack_json(std::string_view stream, std::uint64_t sequence, bool is_duplicate,
                             std::string_view report) {
  std::string json = R"({"stream":)";
  append_json_string(json, stream);
  json.append(R"(,"seq":)").append(fmt::format_int(sequence).c_str());
  if (is_duplicate) json += R"(,"duplicate":true)";
  if (!report.empty()) json += R"(,"holdfast":)" + json_string_of(report);
  json += '}';
  return json;
}

std::string publish_error_json(std::string_view stream, const JetStreamError& error) {
  return fmt::format(R"({{{},"stream":{},"seq":0}})", error_member_json(error), json_string_of(stream));
}

bool is_nats_service_subject(std::string_view subject) {
  // A health check publishes to its own inbox.
  return subject.starts_with("$JS.") || subject.starts_with("$SYS.") || subject.starts_with("$SRV.") ||
         subject.starts_with("_INBOX.");
}

std::optional<ListenerApiReply> jetstream_api_reply(std::string_view subject, const std::string& stream,
                                                    std::uint64_t last_sequence) {
  if (take_until(subject, ".") != "$JS") return std::nullopt;
  if (take_until(subject, ".") != "API" && take_until(subject, ".") != "API") return std::nullopt;
  if (subject == "INFO") return ListenerApiReply{std::string(kAccountInfoJson)};
  if (subject == "STREAM.NAMES") return ListenerApiReply{stream_list_json("names", json_string_of(stream))};
  if (subject == "STREAM.LIST")
    return ListenerApiReply{stream_list_json("list", stream_info_json("info", stream, last_sequence))};
  const bool is_of_stream = take_until(subject, ".") == "STREAM";
  const std::string_view verb = take_until(subject, ".");
  const bool is_known = is_of_stream && (verb == "INFO" || verb == "CREATE" || verb == "UPDATE");
  if (is_known && subject == stream) return ListenerApiReply{stream_info_json(verb, stream, last_sequence)};

  const std::string text = fmt::format(
      "this is a holdfast listener, which only accepts messages for its stream {}; use a NATS server for anything else",
      stream);
  const JetStreamError error =
      is_known && verb != "CREATE" ? JetStreamError{404, 10059, text} : JetStreamError{400, 10003, text};
  return ListenerApiReply{'{' + error_member_json(error) + '}', false};
}

}  // namespace holdfast
