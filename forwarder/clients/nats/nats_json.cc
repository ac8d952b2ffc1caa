// The JSON of nats_messages.h and nats_stream.h.
#include <algorithm>
#include <boost/json.hpp>
#include <limits>

#include "crypto/text.h"
#include "forwarder/clients/nats/nats_messages.h"
#include "forwarder/clients/nats/nats_stream.h"

namespace holdfast {
namespace {

namespace json = boost::json;

constexpr std::size_t kLongestWords = 1024;

// Fields of one object. What is absent gives the default; what is of another kind makes it bad.
class Fields {
 public:
  explicit Fields(const json::object* object) : object_(object) {}

  Fields object(const char* name) {
    const json::value* value = typed(find(name), json::kind::object);
    return Fields(value == nullptr ? nullptr : &value->get_object());
  }
  std::string text(const char* name) {
    const json::value* value = typed(find(name), json::kind::string);
    return value == nullptr ? std::string() : json::value_to<std::string>(*value);
  }
  std::uint64_t count(const char* name) {
    const json::value* value = find(name);
    if (value == nullptr) return 0;
    if (value->is_uint64()) return value->get_uint64();
    if (value->is_int64() && value->get_int64() >= 0) return static_cast<std::uint64_t>(value->get_int64());
    good_ = false;
    return 0;
  }
  std::int64_t number(const char* name, std::int64_t absent) {
    const json::value* value = typed(find(name), json::kind::int64);
    return value == nullptr ? absent : value->get_int64();
  }
  bool flag(const char* name) {
    const json::value* value = typed(find(name), json::kind::bool_);
    return value != nullptr && value->get_bool();
  }
  std::vector<std::string> texts(const char* name) { return list<std::string>(name, json::kind::string); }
  std::vector<Nanoseconds> times(const char* name) { return list<Nanoseconds, std::int64_t>(name, json::kind::int64); }
  bool has(const char* name) const { return find(name) != nullptr; }
  bool present() const { return object_ != nullptr; }
  bool good() const { return good_; }

 protected:
  const json::object* object_;

 private:
  template <typename Item, typename Stored = Item>
  std::vector<Item> list(const char* name, json::kind kind) {
    std::vector<Item> found;
    const json::value* array = typed(find(name), json::kind::array);
    if (array == nullptr) return found;
    for (const json::value& element : array->get_array()) {
      if (typed(&element, kind) != nullptr) found.emplace_back(json::value_to<Stored>(element));
    }
    return found;
  }
  const json::value* typed(const json::value* value, json::kind kind) {
    if (value == nullptr || value->kind() == kind) return value;
    good_ = false;
    return nullptr;
  }
  const json::value* find(const char* name) const {
    if (object_ == nullptr) return nullptr;
    const json::value* value = object_->if_contains(name);
    return value == nullptr || value->is_null() ? nullptr : value;
  }
  bool good_ = true;
};

// A document of a server's. Reads only what is there and of the right kind; anything else makes it bad.
class Document : public Fields {
 public:
  explicit Document(std::string_view text) : Fields(nullptr), memory_(buffer_, sizeof buffer_) {
    boost::system::error_code error;
    json::parse_options options;
    options.max_depth = 16;
    value_ = json::parse({text.data(), text.size()}, error, &memory_, options);
    if (!error) object_ = value_.if_object();
  }

 private:
  unsigned char buffer_[4096];
  json::monotonic_resource memory_;
  json::value value_ = json::value(json::storage_ptr(&memory_));
};

int small(std::int64_t number) {
  return number < 0 || number > std::numeric_limits<std::uint16_t>::max() ? 0 : static_cast<int>(number);
}

std::optional<ApiError> error_in(Fields& root) {
  if (!root.has("error")) return std::nullopt;
  Fields said = root.object("error");
  ApiError error;
  error.code = small(said.number("code", 0));
  error.err_code = small(said.number("err_code", 0));
  error.words = said.text("description").substr(0, kLongestWords);
  if (error.code == 0) error.code = 500;  // an error it is, whatever else
  return error;
}

ConsumerConfig read_config(Fields config, bool& good) {
  ConsumerConfig read;
  read.name = config.text("durable_name");
  if (read.name.empty()) read.name = config.text("name");
  read.description = config.text("description");
  read.filters = config.texts("filter_subjects");
  std::string filter = config.text("filter_subject");
  if (!filter.empty()) read.filters.push_back(std::move(filter));
  read.deliver_policy = config.text("deliver_policy");
  read.start_sequence = config.count("opt_start_seq");
  read.start_time = config.text("opt_start_time");
  read.ack_policy = config.text("ack_policy");
  read.replay_policy = config.text("replay_policy");
  read.ack_wait = Nanoseconds(config.number("ack_wait", 0));
  read.backoff = config.times("backoff");
  read.max_deliver = config.number("max_deliver", -1);
  read.max_ack_pending = config.number("max_ack_pending", 0);
  read.push = config.has("deliver_subject");
  read.headers_only = config.flag("headers_only");
  read.max_batch = config.number("max_batch", 0);
  read.max_bytes = config.number("max_bytes", 0);
  read.max_waiting = config.number("max_waiting", 0);
  read.max_expires = Nanoseconds(config.number("max_expires", 0));
  read.inactive_threshold = Nanoseconds(config.number("inactive_threshold", 0));
  read.priority_groups = config.texts("priority_groups");
  read.priority_policy = config.text("priority_policy");
  good = good && config.present() && config.good();
  return read;
}

// As they lie in a stored message: a line that names the version, one of each header, an empty one.
std::optional<std::vector<Header>> read_header_lines(std::string_view lines) {
  constexpr std::string_view kEnd = "\r\n";
  std::vector<Header> headers;
  if (lines.empty()) return headers;
  if (!lines.starts_with("NATS/1.0")) return std::nullopt;
  for (std::size_t end = lines.find(kEnd); end != std::string_view::npos; end = lines.find(kEnd)) {
    lines.remove_prefix(end + kEnd.size());
    const std::string_view line = lines.substr(0, lines.find(kEnd));
    const std::size_t colon = line.find(':');
    if (colon == std::string_view::npos) continue;
    const std::string_view value = line.substr(colon + 1);
    const std::size_t begin = std::min(value.find_first_not_of(' '), value.size());
    headers.push_back({std::string(line.substr(0, colon)), std::string(value.substr(begin))});
  }
  return headers;
}

// What all answers that hold a message begin with.
bool read_place(Fields& message, StoredMessage& stored) {
  stored.subject = message.text("subject");
  stored.sequence = message.count("seq");
  const auto time = parse_time(message.text("time"));
  if (!message.present() || !message.good() || stored.sequence == 0 || !time) return false;
  stored.timestamp_ns = *time;
  return true;
}

// {"stream":"NAME", "seq":7}: what a server says of nearly every record, word for word. Whatever differs is read as
// JSON.
std::optional<PubAck> read_usual_ack(std::string_view text) {
  constexpr std::string_view kBegin = R"({"stream":")", kBetween = R"(", "seq":)";
  if (!text.starts_with(kBegin) || !text.ends_with('}')) return std::nullopt;
  text = text.substr(kBegin.size(), text.size() - kBegin.size() - 1);
  const std::string_view name = text.substr(0, text.find('"'));
  const auto plain = [](char c) { return c > ' ' && c < 0x7f && c != '\\'; };
  if (name.empty() || !std::ranges::all_of(name, plain)) return std::nullopt;
  text.remove_prefix(name.size());
  if (!text.starts_with(kBetween) || text.substr(kBetween.size()).starts_with('0')) return std::nullopt;
  const auto sequence = parse_decimal<std::uint64_t>(text.substr(kBetween.size()));
  return sequence ? std::optional(PubAck{*sequence, false}) : std::nullopt;
}

ApiReply<std::vector<std::string>> parse_names(std::string_view text, const char* key) {
  Document root(text);
  if (auto error = error_in(root)) return *std::move(error);
  std::vector<std::string> names = root.texts(key);
  if (!root.present() || !root.good()) return ApiError{};
  return names;
}

}  // namespace

ApiReply<PubAck> parse_pub_ack(std::string_view text) {
  if (const auto usual = read_usual_ack(text)) return *usual;
  Document root(text);
  // The error first: an error carries a sequence too.
  if (auto error = error_in(root)) return *std::move(error);
  PubAck ack;
  ack.sequence = root.count("seq");
  ack.duplicate = root.flag("duplicate");
  const bool names_stream = !root.text("stream").empty();
  if (!root.good() || !names_stream) return ApiError{};
  if (ack.sequence > 0) return ack;
  return ack.duplicate ? ApiError{409, static_cast<int>(ApiCode::duplicate_in_progress), {}} : ApiError{};
}

ApiReply<StreamInfo> parse_stream_info(std::string_view text) {
  Document root(text);
  if (auto error = error_in(root)) return *std::move(error);
  Fields config = root.object("config");
  Fields state = root.object("state");
  StreamInfo info;
  info.name = config.text("name");
  info.created = root.text("created");
  info.subjects = config.texts("subjects");
  const std::string retention = config.text("retention");
  info.work_queue = retention == "workqueue";
  info.by_interest = retention == "interest";
  info.only_subjects = !config.has("mirror") && !config.has("sources");
  info.is_mirror = config.has("mirror");
  info.max_messages_per_subject = config.number("max_msgs_per_subject", 0);
  info.messages = state.count("messages");
  info.bytes = state.count("bytes");
  info.first_sequence = state.count("first_seq");
  info.last_sequence = state.count("last_seq");
  info.domain = root.text("domain");
  Fields cluster = root.object("cluster");
  info.cluster = cluster.text("name");
  info.server = cluster.text("leader");
  const bool good = config.present() && state.present() && root.good() && config.good() && state.good();
  if (!good || info.created.empty()) return ApiError{};
  return info;
}

ApiReply<StreamKeeping> parse_stream_keeping(std::string_view text) {
  Document root(text);
  if (auto error = error_in(root)) return *std::move(error);
  Fields config = root.object("config");
  StreamKeeping keeping;
  keeping.replicas = config.count("num_replicas");
  keeping.duplicate_window = Nanoseconds(config.number("duplicate_window", 0));
  keeping.in_memory = config.text("storage") == "memory";
  if (!config.present() || !root.good() || !config.good()) return ApiError{};
  return keeping;
}

ApiReply<std::vector<std::string>> parse_stream_names(std::string_view text) {
  return parse_names(text, "streams");
}

ApiReply<ConsumerInfo> parse_consumer_info(std::string_view text) {
  Document root(text);
  if (auto error = error_in(root)) return *std::move(error);
  Fields delivered = root.object("delivered");
  Fields floor = root.object("ack_floor");
  ConsumerInfo info;
  info.created = root.text("created");
  info.delivered_sequence = delivered.count("stream_seq");
  info.floor_sequence = floor.count("stream_seq");
  info.pending = root.count("num_pending");
  info.unacknowledged = root.count("num_ack_pending");
  info.paused = root.flag("paused");
  bool good = delivered.good() && floor.good();
  info.config = read_config(root.object("config"), good);
  if (!good || !root.good() || info.created.empty()) return ApiError{};
  return info;
}

ApiReply<std::vector<std::string>> parse_consumer_names(std::string_view text) {
  return parse_names(text, "consumers");
}

ApiReply<StoredMessage> parse_stored_message(std::string_view text) {
  Document root(text);
  if (auto error = error_in(root)) return *std::move(error);
  Fields message = root.object("message");
  StoredMessage stored;
  if (!read_place(message, stored) || !root.good()) return ApiError{};
  return stored;
}

ApiReply<StoredContent> parse_stored_content(std::string_view text) {
  Document root(text);
  if (auto error = error_in(root)) return *std::move(error);
  Fields message = root.object("message");
  StoredContent stored;
  auto lines = from_base64(message.text("hdrs"));
  auto payload = from_base64(message.text("data"));
  if (!read_place(message, stored.place) || !root.good() || !lines || !payload) return ApiError{};
  auto headers = read_header_lines(as_text(*lines));
  if (!headers) return ApiError{};
  stored.headers = *std::move(headers);
  stored.payload = *std::move(payload);
  return stored;
}

std::optional<ApiError> parse_api_error(std::string_view text) {
  Document root(text);
  if (!root.present()) return ApiError{};
  return error_in(root);
}

static json::object consumer_json(const ConsumerConfig& config) {
  json::object wanted{{"durable_name", config.name},          {"deliver_policy", config.deliver_policy},
                      {"ack_policy", config.ack_policy},      {"ack_wait", config.ack_wait.count()},
                      {"max_deliver", config.max_deliver},    {"max_ack_pending", config.max_ack_pending},
                      {"replay_policy", config.replay_policy}};
  if (!config.description.empty()) wanted["description"] = config.description;
  if (config.start_sequence > 0) wanted["opt_start_seq"] = config.start_sequence;
  if (!config.start_time.empty()) wanted["opt_start_time"] = config.start_time;
  if (config.headers_only) wanted["headers_only"] = true;
  if (!config.backoff.empty()) {
    json::array backoff;
    for (const Nanoseconds wait : config.backoff) backoff.emplace_back(wait.count());
    wanted["backoff"] = std::move(backoff);
  }
  if (config.filters.size() == 1) wanted["filter_subject"] = config.filters.front();
  if (config.filters.size() > 1) wanted["filter_subjects"] = json::value_from(config.filters);
  return wanted;
}

std::string create_consumer_request(std::string_view stream, const ConsumerConfig& config) {
  // Only if it is not there; a server before 2.10 does not know the action and does not mind.
  return json::serialize(
      json::object{{"stream_name", json::string(stream)}, {"config", consumer_json(config)}, {"action", "create"}});
}

std::string update_consumer_request(std::string_view stream, const ConsumerConfig& config) {
  json::object wanted = consumer_json(config);
  if (config.max_batch > 0) wanted["max_batch"] = config.max_batch;
  if (config.max_bytes > 0) wanted["max_bytes"] = config.max_bytes;
  if (config.max_waiting > 0) wanted["max_waiting"] = config.max_waiting;
  if (config.max_expires.count() > 0) wanted["max_expires"] = config.max_expires.count();
  if (config.inactive_threshold.count() > 0) wanted["inactive_threshold"] = config.inactive_threshold.count();
  if (!config.priority_groups.empty()) {
    wanted["priority_groups"] = json::value_from(config.priority_groups);
    wanted["priority_policy"] = config.priority_policy;
  }
  return json::serialize(
      json::object{{"stream_name", json::string(stream)}, {"config", std::move(wanted)}, {"action", "update"}});
}

std::string pull_request(const PullRequest& request) {
  json::object pull;
  pull["batch"] = request.batch;
  if (request.max_bytes > 0) pull["max_bytes"] = request.max_bytes;
  pull["expires"] = request.expires.count();
  pull["idle_heartbeat"] = request.heartbeat.count();
  if (!request.group.empty()) pull["group"] = request.group;
  return json::serialize(pull);
}

std::string next_message_request(std::uint64_t at_or_above, std::string_view filter) {
  return json::serialize(json::object{{"seq", at_or_above}, {"next_by_subj", json::string(filter)}});
}

std::string last_message_request(std::string_view subject) {
  return json::serialize(json::object{{"last_by_subj", json::string(subject)}});
}

std::string stream_names_request(std::string_view subject) {
  return json::serialize(json::object{{"subject", json::string(subject)}});
}

std::string create_stream_request(const StreamRequest& request) {
  return json::serialize(json::object{{"name", request.name},
                                      {"subjects", json::value_from(request.subjects)},
                                      {"retention", request.retention},
                                      {"storage", "file"},
                                      {"max_consumers", -1},
                                      {"max_msgs", request.max_messages},
                                      {"max_bytes", request.max_bytes},
                                      {"max_age", 0},
                                      {"max_msg_size", request.max_message_bytes},
                                      {"discard", request.discard_new ? "new" : "old"},
                                      {"num_replicas", request.replicas},
                                      {"duplicate_window", request.duplicate_window.count()}});
}

}  // namespace holdfast
