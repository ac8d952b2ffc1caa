#include "forwarder/clients/mqtt/mqtt_config.h"

#include <fmt/format.h>

#include "forwarder/clients/http/http_config.h"
#include "forwarder/clients/mqtt/mqtt_topic.h"
#include "forwarder/net/url_text.h"
#include "forwarder/settings/file_keys.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::uint16_t kPlainPort = 1883, kTlsPort = 8883;
constexpr std::chrono::seconds kLongestKeepAlive{65535};  // CONNECT has 16 bits for it

const char* mqtt_name_rule(std::string_view value) {
  return !value.empty() && is_mqtt_text(value) ? nullptr : "must be text without control characters, and not empty";
}

void read_broker_url(ConfigTable& in, MqttUrl& into) {
  if (!in.has("url")) return in.complain("url", "is missing; must be like \"mqtt://127.0.0.1:1883\"");
  std::string typed;
  if (!in.text("url", typed, any_text_rule)) return;
  auto url = parse_mqtt_url(typed);
  if (!url) return in.complain("url", url.error().text);
  into = *std::move(url);
}

void read_protocol(ConfigTable& in, MqttVersion& into) {
  const auto value = in.quantity("protocol", "\"5\" or \"3.1.1\"");
  if (!value) return;
  std::string text = in_lower_case(trim_blanks(value->text));
  if (text.starts_with("mqttv")) text.erase(0, 5);  // as Mosquitto spells them
  if (text == "5" || text == "5.0" || text == "50") {
    into = MqttVersion::v5;
  } else if (text == "3.1.1" || text == "311") {
    into = MqttVersion::v3_1_1;
  } else {
    in.complain("protocol", value->shown + " is invalid; must be \"5\" or \"3.1.1\"");
  }
}

}  // namespace

std::string MqttUrl::address() const {
  return address_of({"", host, std::to_string(port), ""});
}

std::string MqttUrl::text() const {
  return (tls ? "mqtts://" : "mqtt://") + address();
}

bool MqttUrl::is_loopback() const {
  return HttpUrl{"", host, "", ""}.is_loopback();
}

Result<MqttUrl> parse_mqtt_url(std::string_view url) {
  const auto refuse = [](const std::string& cause) {
    return Error{ErrorKind::invalid, cause + "; must be like \"mqtt://host:1883\" or \"mqtts://host:8883\""};
  };
  const std::string complete = complete_url(url, "mqtt");
  const auto parts = split_url(complete, UrlLogin::allowed);
  if (!parts) return refuse(parts.error().text);
  if (!parts->login.empty()) return Error{ErrorKind::invalid, "contains a login; use user and password_file"};
  const std::string& scheme = parts->scheme;
  if (scheme == "ws" || scheme == "wss") return refuse("uses WebSockets, which holdfast does not support");
  const bool tls = scheme == "mqtts" || scheme == "ssl" || scheme == "tls" ||
                   (!has_scheme(trim_blanks(url)) && parts->port == kTlsPort);
  if (!tls && scheme != "mqtt" && scheme != "tcp") return refuse("has an unknown scheme");
  if (!parts->rest.empty() && parts->rest != "/") return refuse("has a path, but topics have their own key");
  const MqttUrl parsed{tls, parts->host, parts->port != 0 ? parts->port : tls ? kTlsPort : kPlainPort};
  if (!parse_http_url(parsed.text())) return refuse("has an invalid host");
  return parsed;
}

bool is_same_broker(const MqttUrl& a, const MqttUrl& b) {
  return a.port == b.port && (equal_ignoring_case(a.host, b.host) || (a.is_loopback() && b.is_loopback()));
}

std::string default_mqtt_client_id(std::string_view site, std::string_view name) {
  return fmt::format("holdfast-{}-{}", site, name);
}

void read_mqtt_client(ConfigTable& in, std::string_view site, std::string_view name, MqttClientOptions& into) {
  using namespace std::chrono_literals;
  read_broker_url(in, into.url);
  read_protocol(in, into.protocol);
  into.client_id = default_mqtt_client_id(site, name);
  in.text("client_id", into.client_id, mqtt_name_rule);
  in.duration("keep_alive", into.keep_alive, 1s, kLongestKeepAlive);
  in.text("user", into.user, mqtt_name_rule);
  if (in.text("user_file", into.user_file, path_rule) && in.has("user"))
    in.complain("user_file", "conflicts with user; keep one of them", "user");
  in.text("password_file", into.password_file, path_rule);
  read_tls_files(in, into);
  read_proxy(in, into.proxy, into.proxy_login_file);
  in.duration("connect_timeout", into.connect_timeout, 100ms, 5min);
  read_response_timeout(in, into.timeout);
}

void check_mqtt_client(const MqttClientOptions& options, const KeyLines& lines, Findings& findings) {
  if (options.url.host.empty()) return;  // already reported
  check_http_client(lines, mqtt_transport(options), options.proxy_login_file, options.url.text(), "url", findings);
  for (const char* key : {"tls_ca", "tls_cert", "tls_key"}) {
    if (!options.url.tls && lines.keys.contains(key)) findings.error(lines, key, "requires an mqtts:// url", "url");
  }
  if (!options.user_file.empty() && !options.url.tls && !options.url.is_loopback())
    findings.warning(lines, "user_file", "the token is sent unencrypted; use an mqtts:// url", "url");
  if (options.password_file.empty()) return;
  if (options.user.empty() && options.user_file.empty() && options.protocol != MqttVersion::v5)
    findings.error(lines, "password_file", "requires user under MQTT 3.1.1");
  if (!options.url.tls && !options.url.is_loopback())
    findings.warning(lines, "password_file", "the password is sent unencrypted; use an mqtts:// url", "url");
}

void check_mqtt_files(const MqttClientOptions& options, const KeyLines& lines, Findings& findings) {
  check_secret(options.user_file, "user_file", lines, findings, SecretKind::password);
  check_secret(options.password_file, "password_file", lines, findings, SecretKind::password);
  check_secret(options.proxy_login_file, "proxy_login_file", lines, findings, SecretKind::password);
  check_tls_files(options, lines, findings);
}

HttpClientOptions mqtt_transport(const MqttClientOptions& options) {
  HttpClientOptions transport;
  transport.https_only = options.url.tls;
  transport.connect_limit = options.connect_timeout;
  transport.deadline = options.timeout;
  transport.tls_ca = options.tls_ca;
  transport.tls_cert = options.tls_cert;
  transport.tls_key = options.tls_key;
  transport.proxy = options.proxy;
  if (!options.connect_to.empty()) transport.connect_to = {options.url.address() + ':' + options.connect_to};
  transport.frugal = true;  // MQTT has its own keep-alive
  return transport;
}

}  // namespace holdfast
