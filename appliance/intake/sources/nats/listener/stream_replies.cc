#include "appliance/intake/sources/nats/listener/stream_replies.h"

#include <fmt/format.h>

#include <algorithm>

#include "appliance/base/json.h"
#include "crypto/nonce.h"
#include "crypto/text.h"
#include "forwarder/encoding/utc_time.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::string_view kAccountMembers =
    R"("memory":0,"storage":0,"reserved_memory":0,"reserved_storage":0,"streams":1,"consumers":0,)"
    R"("limits":{"max_memory":-1,"max_storage":-1,"max_streams":-1,"max_consumers":-1,"max_ack_pending":-1,)"
    R"("memory_max_stream_bytes":-1,"storage_max_stream_bytes":-1,"max_bytes_required":false},)"
    R"("api":{"total":0,"errors":0})";
constexpr std::string_view kUnpagedMembers = R"("total":0,"offset":0,"limit":0)";
constexpr std::size_t kNamesPerPage = 1024, kEntriesPerPage = 256;

// Programs compare these texts, so they are the server's.
constexpr JetStreamError kStreamNotFound{404, 10059, "stream not found"};
constexpr JetStreamError kConsumerNotFound{404, 10014, "consumer not found"};
constexpr JetStreamError kMessageNotFound{404, 10037, "no message found"};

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
std::string stream_members(const ListenerStream& stream) {
  return fmt::format(
      R"("config":{{"name":{},"description":"A holdfast listener, which stores and forwards messages",)"
      R"("subjects":[">"],"retention":"limits","max_consumers":-1,"max_msgs":-1,"max_bytes":-1,"max_age":0,)"
      R"("max_msgs_per_subject":-1,"max_msg_size":-1,"discard":"new","storage":"file","num_replicas":1,)"
      R"("duplicate_window":120000000000,"compression":"none","allow_direct":false,"mirror_direct":false,)"
      R"("sealed":false,"deny_delete":false,"deny_purge":false,"allow_rollup_hdrs":false,"consumer_limits":{{}}}},)"
      R"("created":"1970-01-01T00:00:00Z","state":{{"messages":0,"bytes":0,"first_seq":{},)"
      R"("first_ts":"0001-01-01T00:00:00Z","last_seq":{},"last_ts":"0001-01-01T00:00:00Z","consumer_count":0}},)"
      R"("ts":"{}")",
      json_string_of(stream.name), stream.last_sequence == 0 ? 0 : stream.last_sequence + 1, stream.last_sequence,
      format_time(stream.now_ns));
}

// The page of a list that has `entry`, or nothing if that is empty.
std::string page_members(std::string_view request, std::string_view verb, std::string_view list,
                         std::string_view entry) {
  const std::uint64_t total = entry.empty() ? 0 : 1;
  const std::uint64_t offset = std::min(parse_json(request).value_or(Json())["offset"].count(), total);
  return fmt::format(R"("total":{},"offset":{},"limit":{},"{}":[{}])", total, offset,
                     verb == "NAMES" ? kNamesPerPage : kEntriesPerPage, list, offset == 0 ? entry : "");
}

// Replies to a request about one stream. `call` is like "stream_info". Nothing if holdfast cannot do what it asks.
std::optional<std::string> stream_call_members(std::string_view call, bool is_own, std::string_view request,
                                               const ListenerStream& stream) {
  const bool is_info = call == "stream_info";
  if (call == "stream_create")
    return is_own ? std::optional(stream_members(stream) + R"(,"did_create":true)") : std::nullopt;
  if (!is_own) return error_member_json(kStreamNotFound) + (is_info ? fmt::format(",{}", kUnpagedMembers) : "");
  if (is_info)
    return fmt::format(R"({},{},"cluster":{{"leader":"holdfast"}})", kUnpagedMembers, stream_members(stream));
  if (call == "stream_update") return stream_members(stream);
  if (call == "stream_msg_get") return error_member_json(kMessageNotFound);
  if (call == "consumer_info" || call == "consumer_delete") return error_member_json(kConsumerNotFound);
  if (call == "consumer_names") return page_members(request, "NAMES", "consumers", "");
  if (call == "consumer_list") return page_members(request, "LIST", "consumers", "");
  return std::nullopt;
}

std::string api_reply_json(std::string_view call, std::string_view members) {
  return fmt::format(R"({{"type":{},{}}})", json_string_of(fmt::format("io.nats.jetstream.api.v1.{}_response", call)),
                     members);
}

}  // namespace

std::string nats_greeting_line(const NatsListenerOptions& options) {
  // Clients choose their features by the version.
  Json info = Json::Fields{{"server_id", "HOLDFAST" + to_hex(fresh_nonce())},
                           {"server_name", "holdfast"},
                           {"version", "2.10.0"},
                           {"go", ""},
                           {"proto", 1},
                           {"host", options.server.listen.host},
                           {"port", int{options.server.listen.port}},
                           {"client_ip", ""},  // nats.swift requires the member; all clients get one greeting
                           {"headers", true},
                           {"jetstream", true},
                           {"max_payload", std::uint64_t{options.server.max_body_bytes}}};
  if (!options.token_file.empty()) info.set("auth_required", true);
  if (!options.server.tls_cert.empty()) info.set("tls_required", true);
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

std::optional<ListenerApiReply> jetstream_api_reply(std::string_view subject, std::string_view request,
                                                    const ListenerStream& stream) {
  if (take_until(subject, ".") != "$JS") return std::nullopt;
  if (take_until(subject, ".") != "API" && take_until(subject, ".") != "API") return std::nullopt;
  if (subject == "INFO") return ListenerApiReply{api_reply_json("account_info", kAccountMembers)};
  std::string call = in_lower_case(take_until(subject, "."));
  std::string_view verb = take_until(subject, ".");
  if (verb == "MSG") call += "_msg";
  if (verb == "MSG" || verb == "DURABLE") verb = take_until(subject, ".");
  call += '_' + in_lower_case(verb);
  if (call == "stream_names" || call == "stream_list") {
    const std::string entry = verb == "NAMES" ? json_string_of(stream.name) : '{' + stream_members(stream) + '}';
    return ListenerApiReply{api_reply_json(call, page_members(request, verb, "streams", entry))};
  }
  const bool is_own = take_until(subject, ".") == stream.name;
  if (const auto members = stream_call_members(call, is_own, request, stream))
    return ListenerApiReply{api_reply_json(call, *members), is_own};

  const std::string text = fmt::format(
      "this is a holdfast listener, which only accepts messages for its stream {}; use a NATS server for anything else",
      stream.name);
  // Another stream would overlap with this one, which takes every subject.
  return ListenerApiReply{api_reply_json(call, error_member_json({400, is_own ? 10003 : 10065, text})), false};
}

}  // namespace holdfast
