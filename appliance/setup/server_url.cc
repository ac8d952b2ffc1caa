#include "appliance/setup/server_url.h"

#include "forwarder/clients/http/http_config.h"
#include "forwarder/clients/mqtt/mqtt_config.h"
#include "forwarder/net/nats_url.h"
#include "forwarder/net/url_text.h"

namespace holdfast {
namespace {

Result<ServerUrl> parse_nats_server(const std::string& text) {
  const auto completed = complete_nats_url(text);
  if (!completed)
    return Error{ErrorKind::invalid,
                 completed.error().text + "; write it like nats://host:4222 or tls://user:password@host:4222"};
  ServerUrl url;
  url.with_login = *completed;
  std::string login;
  for (const NatsEndpoint& endpoint : parse_nats_url(*completed).value_or(std::vector<NatsEndpoint>())) {
    url.address += (url.address.empty() ? "" : ",") + place_of(endpoint);
    if (endpoint.login.empty()) continue;
    if (!login.empty() && login != endpoint.login)
      return Error{ErrorKind::invalid, "lists servers with different logins; use one login for all of them"};
    login = endpoint.login;
  }
  const std::size_t colon = login.find(':');
  if (colon == std::string::npos) {
    url.secret = decode_login(login);
    return url;
  }
  url.user = decode_login(login.substr(0, colon));
  url.secret = decode_login(login.substr(colon + 1));
  if (url.user.empty() || url.secret.empty())
    return Error{ErrorKind::invalid, "has an empty user name or password; write user:password@ or token@"};
  return url;
}

Result<ServerUrl> parse_http_server(const std::string& text) {
  ServerUrl url;
  url.protocol = ServerUrl::Protocol::http;
  url.address = url.with_login = text;
  const std::size_t host = text.find("://") + 3;
  const std::size_t at = text.substr(0, text.find_first_of("/?#{", host)).rfind('@');
  if (at != std::string::npos) {
    const std::string login = text.substr(host, at - host);
    url.secret = decode_login(login) + (login.find(':') == std::string::npos ? ":" : "");
    url.address.erase(host, at + 1 - host);
  }
  if (const std::string fault = url_template_fault(url.address); !fault.empty())
    return Error{ErrorKind::invalid, fault};
  url.is_plain_http = needs_allow_plain_http(url.address);
  if (url.is_plain_http && !url.secret.empty())
    return Error{ErrorKind::invalid,
                 "must use https:// with a login, which http:// would expose. On a trusted network, leave the login "
                 "out, so that init sets allow_plain_http, and then add basic_file"};
  return url;
}

// Some brokers take a user without a password.
Result<ServerUrl> parse_mqtt_server(const std::string& text) {
  const auto parts = split_url(text, UrlLogin::allowed);
  if (!parts) return Error{ErrorKind::invalid, parts.error().text + "; write it like mqtts://user:password@host:8883"};
  const std::string& login = parts->login;
  std::string address = text;
  if (!login.empty()) address.erase(parts->scheme.size() + 3, login.size() + 1);
  const auto broker = parse_mqtt_url(address);
  if (!broker) return broker.error();
  ServerUrl url;
  url.protocol = ServerUrl::Protocol::mqtt;
  url.address = broker->text();
  url.with_login = text;
  const std::size_t colon = login.find(':');
  url.user = decode_login(login.substr(0, colon));
  if (colon != std::string::npos) url.secret = decode_login(login.substr(colon + 1));
  if (colon == 0) return Error{ErrorKind::invalid, "has an empty user name; write user:password@"};
  return url;
}

}  // namespace

bool is_mqtt_url(std::string_view text) {
  const std::string url = complete_url(text, "nats");
  return url.starts_with("mqtt://") || url.starts_with("mqtts://");
}

const char* ServerUrl::secret_key() const {
  if (protocol == Protocol::http) return "basic_file";
  return user.empty() ? "token_file" : "password_file";
}

std::string ServerUrl::secret_file(const std::string& owner) const {
  if (protocol == Protocol::http) return owner + ".login";
  return owner + (user.empty() ? ".token" : ".password");
}

Result<ServerUrl> parse_server_url(std::string_view text) {
  const std::string url = complete_url(text, "nats");
  const std::string scheme = url.substr(0, url.find("://"));
  if (scheme == "nats" || scheme == "tls") return parse_nats_server(url);
  if (scheme == "http" || scheme == "https") return parse_http_server(url);
  if (is_mqtt_url(url)) return parse_mqtt_server(url);
  return Error{ErrorKind::invalid,
               "has an unsupported scheme; use https://, nats://, tls://, mqtt:// or mqtts://. To add an S3 or "
               "database target, edit the configuration afterwards"};
}

}  // namespace holdfast
