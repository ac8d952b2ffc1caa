// What a NATS server reports about itself, its streams and their consumers, as far as a target needs it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "forwarder/clients/nats/nats_messages.h"

namespace holdfast {

// A stream's name is unique only within its JetStream domain.
struct StreamId {
  std::string name;
  std::string domain;
  friend auto operator<=>(const StreamId&, const StreamId&) = default;  // NOLINT(modernize-use-nullptr)
};

struct StreamSettings {
  StreamId id;
  std::string created;
  std::vector<std::string> subjects;
  std::string retention;
  std::string transform_source, transform_destination;
  std::vector<std::string> origins;  // the streams that it mirrors or sources
  std::string server_version;        // empty before nats-server 2.11
  bool in_memory = false, async_persist = false, no_ack = false;
  bool discard_new = false, discard_new_per_subject = false;
  std::uint64_t max_messages = 0, max_messages_per_subject = 0, max_bytes = 0;  // 0: no limit
  Nanoseconds max_age{0};
  std::uint64_t consumers = 0;

  bool takes(std::string_view subject) const;
};

struct ConsumerInterest {
  std::vector<std::string> filters;  // none: every subject
  bool expires = false;              // the server deletes it when it is idle
};

// Times are by the server's clock.
struct StreamHistory {
  std::uint64_t messages = 0, first_sequence = 0, last_sequence = 0;
  Nanoseconds first_stored{0};
  Nanoseconds now{0};  // before nats-server 2.10, the time of the last message
  Nanoseconds duplicate_window{0};
};

struct DatedConsumer : ConsumerInterest {
  std::optional<Nanoseconds> created;
  std::uint64_t seen_at = 0;  // the stream's last sequence when the target first saw the consumer with these filters
};

template <typename Item>
struct ApiPage {
  std::vector<Item> items;
  std::uint64_t total = 0;
  bool incomplete = false;  // a cluster member did not report its items
};

// From the INFO line that a server sends to every new connection.
struct ServerGreeting {
  bool jetstream = false;
  std::string domain;
  bool wants_client_certificate = false;
  std::string id = {};
  std::string name = {};
};

// A server's end of its leaf connections, as far as one account's connections show it.
enum class LeafRole : std::uint8_t {
  unknown,
  leaf,  // it has connected to a hub, and may have leaf nodes of its own
  hub,   // it has only accepted leaf nodes
};
// Servers answer this request for any account, with the connections of that account.
inline constexpr const char* kConnectionsSubject = "$SYS.REQ.ACCOUNT.PING.CONNZ";
std::string connections_request(const ServerGreeting& server);
LeafRole parse_leaf_role(std::string_view json, const ServerGreeting& server);

// The stream that sent a response to a publish. Error responses have no domain, and some have no name.
StreamId parse_responder(std::string_view json);
std::optional<StreamSettings> parse_stream_settings(std::string_view json);
std::optional<ApiPage<StreamSettings>> parse_stream_page(std::string_view json);
StreamHistory parse_stream_history(std::string_view json);
std::optional<ApiPage<DatedConsumer>> parse_dated_consumers(std::string_view json);
std::optional<ServerGreeting> parse_greeting(std::string_view line);

}  // namespace holdfast
