// Where a NATS server is, as its URL says it. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "spool/base/result.h"

namespace holdfast {

struct NatsEndpoint {
  bool tls = false;   // tls://
  std::string login;  // "user:password" or a token, as it was written; a secret
  std::string host;   // a name or an address, without brackets
  std::uint16_t port = 4222;
  std::string through = {};  // "host:port" to connect to in its place; the host is still whose certificate must show
  bool operator==(const NatsEndpoint&) const = default;
};

// One or more URLs with commas between them: nats://host, tls://user:password@[::1]:4222. Nothing when one of them is
// not such.
std::optional<std::vector<NatsEndpoint>> parse_nats_url(std::string_view url);

// The same list as an operator may type it, in the form that parse_nats_url() takes. A URL without a scheme gets that
// of the URL before it, and the first one `default_scheme`. Errors are those of url_text.h.
Result<std::string> complete_nats_url(std::string_view typed, std::string default_scheme = "nats");

// "host:port", "[v6]:port", or nothing when it is not that.
std::optional<NatsEndpoint> parse_place(std::string_view place);

// "host:port", an address of version 6 in brackets.
std::string host_and_port(const NatsEndpoint& endpoint);

// Decodes %XX in a user name, password or token. Any other percent sign, and %00, stays as it is.
std::string decode_login(std::string_view text);

// For texts: scheme, host and port; never the login.
std::string place_of(const NatsEndpoint& endpoint);
// The same for each URL of a list. Empty if the list is invalid.
std::string nats_servers_text(std::string_view url);

}  // namespace holdfast
