// The JSON with which a NATS listener passes for a server that has one stream. Its members and values are those of
// nats-server 2.10 for an empty stream, because clients validate them. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "appliance/intake/sources/nats/listener/nats_listener_options.h"

namespace holdfast {

struct JetStreamError {
  int status, number;  // `code` and `err_code`, which clients branch on
  std::string_view text;
};

// The INFO line.
std::string nats_greeting_line(const NatsListenerOptions& options);

// `report` is for `holdfast send`, and usually empty.
std::string publish_ack_json(std::string_view stream, std::uint64_t sequence, bool is_duplicate,
                             std::string_view report);
std::string publish_error_json(std::string_view stream, const JetStreamError& error);

// Whether the subject belongs to a server's own services, so that a message on it is no data.
bool is_nats_service_subject(std::string_view subject);

struct ListenerApiReply {
  std::string json;
  bool is_supported = true;
};
struct ListenerStream {
  std::string_view name;
  std::uint64_t last_sequence = 0;
  std::int64_t now_ns = 0;  // since 1970
};
// Nothing if the subject is not one of JetStream's API. Any domain is accepted.
std::optional<ListenerApiReply> jetstream_api_reply(std::string_view subject, std::string_view request,
                                                    const ListenerStream& stream);

}  // namespace holdfast
