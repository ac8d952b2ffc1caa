// A server's URL as given to `holdfast init`, split into the address and the login. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "spool/base/result.h"

namespace holdfast {

struct ServerUrl {
  enum class Protocol : std::uint8_t { nats, http, mqtt, postgres, mysql, s3 };
  Protocol protocol = Protocol::nats;
  std::string address;            // without the login, so it may be shown
  std::string with_login;         // a secret
  std::string user;               // percent-decoded; empty for a NATS token
  std::string secret;             // the content of the login file; empty without a login
  bool is_plain_http = false;     // to another machine
  bool has_header_login = false;  // `secret` is the value of HTTP's Authorization header
  bool has_secret_user = false;   // `secret` is MQTT's user name

  // Of a database.
  std::string host{}, database{};
  std::uint16_t port = 0;  // 0: the default
  std::string tls{};       // the value of that key; empty: the default
  // Of an object store.
  std::string bucket{}, prefix{};

  bool is_database() const { return protocol == Protocol::postgres || protocol == Protocol::mysql; }
  // The configuration key that names the login file.
  const char* secret_key() const;
  // That file's name, for the source or target `owner`.
  std::string secret_file(const std::string& owner) const;
};

bool is_mqtt_url(std::string_view text);
// Only with the scheme nats:// or tls://.
bool is_nats_url(std::string_view text);
// The error does not repeat the URL, which may contain a password.
Result<ServerUrl> parse_server_url(std::string_view text);

}  // namespace holdfast
