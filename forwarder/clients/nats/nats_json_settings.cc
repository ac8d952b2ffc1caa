// The JSON of nats_settings.h and nats_storage.h.
#include <algorithm>
#include <boost/json.hpp>

#include "forwarder/clients/nats/nats_limits.h"
#include "forwarder/clients/nats/nats_settings.h"
#include "forwarder/clients/nats/nats_storage.h"
#include "forwarder/encoding/json_document.h"
#include "spool/base/check.h"
#include "spool/record/subject.h"

namespace holdfast {
namespace {

using Value = boost::json::value;

std::string text(const Value& object, const char* name) {
  return std::string(json_string_view(json_member(object, name)));
}

bool flag(const Value& object, const char* name) {
  const Value& value = json_member(object, name);
  return value.is_bool() && value.get_bool();
}

std::uint64_t count(const Value& object, const char* name) {
  const Value& value = json_member(object, name);
  return value.is_int64() && value.get_int64() > 0 ? static_cast<std::uint64_t>(value.get_int64()) : 0;
}

std::optional<Nanoseconds> timestamp(const Value& value) {
  const auto time = parse_time(json_string_view(value));
  return time && *time > 0 ? std::optional(Nanoseconds(*time)) : std::nullopt;
}

std::span<const Value> elements(const Value& value) {
  if (!value.is_array()) return {};
  return {value.get_array().data(), value.get_array().size()};
}

StreamSettings read_stream(const Value& info) {
  const Value& config = json_member(info, "config");
  StreamSettings stream;
  stream.id = {text(config, "name"), text(info, "domain")};
  stream.created = text(info, "created");
  for (const Value& subject : elements(json_member(config, "subjects")))
    stream.subjects.emplace_back(json_string_view(subject));
  stream.retention = text(config, "retention");
  stream.transform_source = text(json_member(config, "subject_transform"), "src");
  stream.transform_destination = text(json_member(config, "subject_transform"), "dest");
  for (const Value& source : elements(json_member(config, "sources"))) stream.origins.push_back(text(source, "name"));
  if (const Value& mirror = json_member(config, "mirror"); mirror.is_object())
    stream.origins.push_back(text(mirror, "name"));
  stream.server_version = text(json_member(config, "metadata"), "_nats.ver");
  stream.in_memory = text(config, "storage") == "memory";
  stream.async_persist = text(config, "persist_mode") == "async";
  stream.no_ack = flag(config, "no_ack");
  stream.discard_new = text(config, "discard") == "new";
  stream.discard_new_per_subject = flag(config, "discard_new_per_subject");
  stream.max_messages = count(config, "max_msgs");
  stream.max_messages_per_subject = count(config, "max_msgs_per_subject");
  stream.max_bytes = count(config, "max_bytes");
  stream.max_age = Nanoseconds(count(config, "max_age"));
  stream.consumers = count(json_member(info, "state"), "consumer_count");
  return stream;
}

ConsumerInterest read_consumer(const Value& info) {
  const Value& config = json_member(info, "config");
  ConsumerInterest consumer;
  for (const Value& filter : elements(json_member(config, "filter_subjects")))
    consumer.filters.emplace_back(json_string_view(filter));
  if (std::string filter = text(config, "filter_subject"); !filter.empty())
    consumer.filters.push_back(std::move(filter));
  consumer.expires = text(config, "durable_name").empty() || count(config, "inactive_threshold") > 0;
  return consumer;
}

template <typename Item>
std::optional<ApiPage<Item>> read_page(std::string_view json, const char* name, Item (*read)(const Value&)) {
  const Value root = parse_json_document(json);
  if (!json_member(root, "error").is_null() || !json_member(root, "total").is_number()) return std::nullopt;
  ApiPage<Item> page;
  for (const Value& item : elements(json_member(root, name))) page.items.push_back(read(item));
  page.total = count(root, "total");
  page.incomplete = !elements(json_member(root, "missing")).empty();
  return page;
}

}  // namespace

bool StreamSettings::takes(std::string_view subject) const {
  return any_pattern_matches(subjects, subject);
}

StreamId parse_responder(std::string_view json) {
  // This runs once per record, so the usual form of a confirmation is read without the JSON parser.
  constexpr std::string_view kStream = R"({"stream":")", kDomain = R"("domain":")";
  if (json.starts_with(kStream) && json.find('\\') == std::string_view::npos) {
    const auto quoted = [&](std::size_t at) { return std::string(json.substr(at, json.find('"', at) - at)); };
    const std::size_t domain = json.find(kDomain);
    return {quoted(kStream.size()), domain == std::string_view::npos ? "" : quoted(domain + kDomain.size())};
  }
  const Value root = parse_json_document(json);
  return {text(root, "stream"), text(root, "domain")};
}

std::optional<StreamSettings> parse_stream_settings(std::string_view json) {
  StreamSettings stream = read_stream(parse_json_document(json));
  if (!valid_api_name(stream.id.name)) return std::nullopt;
  return stream;
}

std::optional<ApiPage<StreamSettings>> parse_stream_page(std::string_view json) {
  return read_page(json, "streams", read_stream);
}

std::optional<ApiPage<DatedConsumer>> parse_dated_consumers(std::string_view json) {
  return read_page<DatedConsumer>(json, "consumers", [](const Value& info) {
    return DatedConsumer{read_consumer(info), timestamp(json_member(info, "created"))};
  });
}

StreamHistory parse_stream_history(std::string_view json) {
  const Value root = parse_json_document(json);
  const Value& state = json_member(root, "state");
  StreamHistory history;
  history.messages = count(state, "messages");
  history.first_sequence = count(state, "first_seq");
  history.last_sequence = count(state, "last_seq");
  history.first_stored = timestamp(json_member(state, "first_ts")).value_or(Nanoseconds(0));
  history.now =
      std::max(timestamp(json_member(root, "ts")), timestamp(json_member(state, "last_ts"))).value_or(Nanoseconds(0));
  history.duplicate_window = Nanoseconds(count(json_member(root, "config"), "duplicate_window"));
  return history;
}

std::string with_memory_storage(std::string_view request) {
  Value root = parse_json_document(request);
  CHECK(json_member(root, "config").is_object());
  root.get_object()["config"].get_object()["mem_storage"] = true;
  return boost::json::serialize(root);
}

bool is_memory_consumer(std::string_view consumer_info) {
  return flag(json_member(parse_json_document(consumer_info), "config"), "mem_storage");
}

bool is_from_2_10(std::string_view stream_info) {
  return json_member(parse_json_document(stream_info), "ts").is_string();
}

std::string purge_subject(std::string_view stream) {
  return std::string("$JS.API.STREAM.PURGE.").append(stream);
}

std::string purge_request(std::uint64_t before, std::string_view filter) {
  CHECK(before > 1);
  return boost::json::serialize(boost::json::object{{"seq", before}, {"filter", boost::json::string(filter)}});
}

std::optional<ServerGreeting> parse_greeting(std::string_view line) {
  constexpr std::string_view kVerb = "INFO ";
  if (!line.starts_with(kVerb)) return std::nullopt;
  const Value root = parse_json_document(line.substr(kVerb.size()));
  if (!root.is_object()) return std::nullopt;
  return ServerGreeting{flag(root, "jetstream"), text(root, "domain"), flag(root, "tls_verify"),
                        text(root, "server_id"), text(root, "server_name")};
}

// A hub may have thousands of connections. A connection to a hub carries the subscriptions of the whole network, so it
// is among the first in this order.
std::string connections_request(const ServerGreeting& server) {
  constexpr int kMaxConnections = 32;
  return boost::json::serialize(boost::json::object{
      {"server_name", server.name}, {"exact_match", true}, {"sort", "subs"}, {"limit", kMaxConnections}});
}

// A connection has the name that its peer sent in CONNECT, and only the leaf node's end sends one.
LeafRole parse_leaf_role(std::string_view json, const ServerGreeting& server) {
  const Value root = parse_json_document(json);
  const Value& data = json_member(root, "data");
  if (text(data, "server_id") != server.id) return LeafRole::unknown;
  const std::span<const Value> connections = elements(json_member(data, "connections"));
  bool accepted = false;
  for (const Value& connection : connections) {
    if (text(connection, "kind") != "Leafnode" || count(connection, "subscriptions") == 0) continue;
    if (text(connection, "name").empty()) return LeafRole::leaf;
    accepted = true;
  }
  return accepted && connections.size() >= count(data, "total") ? LeafRole::hub : LeafRole::unknown;
}

}  // namespace holdfast
