// The configuration keys that the MQTT subscriber and the MQTT target share.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "forwarder/clients/http/http_client.h"
#include "forwarder/clients/mqtt/mqtt_packet.h"
#include "forwarder/settings/config_table.h"
#include "spool/base/result.h"

namespace holdfast {

struct MqttUrl {
  bool tls = false;
  std::string host;  // without brackets
  std::uint16_t port = 1883;

  std::string address() const;  // host:port
  std::string text() const;     // mqtt://host:port or mqtts://host:port
  bool is_loopback() const;
  bool operator==(const MqttUrl&) const = default;
};

// Takes mqtt:// and mqtts://, their other spellings tcp://, ssl:// and tls://, and a bare host[:port], which uses TLS
// if its port is 8883. Errors are `invalid`; their text is the rest of a sentence and quotes nothing.
Result<MqttUrl> parse_mqtt_url(std::string_view url);
// By their names alone: the same port, on the same host or both on loopback.
bool is_same_broker(const MqttUrl& a, const MqttUrl& b);

struct MqttClientOptions {
  MqttUrl url;
  MqttVersion protocol = MqttVersion::v5;
  std::string client_id;
  Nanoseconds keep_alive = std::chrono::seconds(60);
  std::string user;
  std::string user_file;      // in its place, if the name is a token
  std::string password_file;  // this and the other files are read for each connection
  std::string tls_ca;         // none: the system's
  std::string tls_cert;
  std::string tls_key;
  std::string proxy;
  std::string proxy_login_file;
  Nanoseconds connect_timeout = std::chrono::seconds(10);  // name, connection and TLS; then again for CONNACK
  Nanoseconds timeout = std::chrono::seconds(60);          // without progress, while a response is due
  std::string connect_to;  // not a key. "host:port" to connect to instead; the certificate's name stays that of `url`
};

// holdfast-SITE-NAME
std::string default_mqtt_client_id(std::string_view site, std::string_view name);

// Reads url (required), protocol, client_id, keep_alive, user, password_file, tls_ca, tls_cert, tls_key, proxy,
// proxy_login_file, connect_timeout and timeout.
void read_mqtt_client(ConfigTable& in, std::string_view site, std::string_view name, MqttClientOptions& into);
// For validate(): the rules between these keys.
void check_mqtt_client(const MqttClientOptions& options, const KeyLines& lines, Findings& findings);
// For check_environment(): the files that they name.
void check_mqtt_files(const MqttClientOptions& options, const KeyLines& lines, Findings& findings);

// The part of the options that RawConnection needs.
HttpClientOptions mqtt_transport(const MqttClientOptions& options);

}  // namespace holdfast
