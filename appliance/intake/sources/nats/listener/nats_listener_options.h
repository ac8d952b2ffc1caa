// The settings of a NATS listener (docs/reference/sources/nats-listener.md).
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "appliance/base/http/http_server.h"
#include "spool/arrival.h"

namespace holdfast {

inline constexpr const char* kNatsListenerKind = "nats listener";

struct NatsListenerOptions {
  std::string name;
  std::string stream{};  // the name that clients see; records have no stream position
  ServerOptions server{.listen = {"127.0.0.1", 4222}, .max_connections = 512, .max_body_bytes = std::size_t{1} << 20};
  std::string token_file{};                   // empty: clients need no login
  std::vector<std::string> inbox_prefixes{};  // beside those that begin with _INBOX
  bool producers_retry = false;               // they keep a message that is refused, so it is no missed input
  OnConflict on_conflict = OnConflict::quarantine;
  std::string state_dir{};
  std::string id{};  // as in SourceConfig
};

}  // namespace holdfast
