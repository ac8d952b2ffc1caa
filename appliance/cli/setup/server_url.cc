#include "appliance/cli/setup/server_url.h"

#include <fmt/format.h>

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

// holdfast never encrypts without verifying, so libpq's weaker modes become the strict one.
Result<std::string> database_tls_of(const std::string& query) {
  if (query.empty()) return std::string();
  if (query == "tls=off" || query == "sslmode=disable") return std::string("off");
  for (const char* strict : {"tls=verify-full", "sslmode=verify-full", "sslmode=verify-ca", "sslmode=require"}) {
    if (query == strict) return std::string("verify-full");
  }
  return Error{ErrorKind::invalid, "has an unsupported query; only ?tls=off and ?tls=verify-full are known"};
}

Result<ServerUrl> parse_database_server(const std::string& text, ServerUrl::Protocol protocol) {
  const std::string scheme = text.substr(0, text.find("://"));
  const auto malformed = [&](const std::string& why) {
    return Error{ErrorKind::invalid, fmt::format("{}; write it like {}://user:password@host/database", why, scheme)};
  };
  const auto parts = split_url(text, UrlLogin::allowed);
  if (!parts) return malformed(parts.error().text);
  ServerUrl url;
  url.protocol = protocol;
  url.with_login = text;
  url.host = parts->host;
  url.port = parts->port;
  const std::size_t colon = parts->login.find(':');
  url.user = decode_login(parts->login.substr(0, colon));
  if (colon != std::string::npos) url.secret = decode_login(parts->login.substr(colon + 1));
  if (url.user.empty()) return malformed("names no user");
  const std::size_t mark = parts->rest.find('?');
  std::string path = parts->rest.substr(0, mark);
  if (path.ends_with('/')) path.pop_back();
  if (!path.starts_with('/')) return malformed("names no database");
  if (path.find_first_of("/#", 1) != std::string::npos)
    return malformed("has more than a database in its path (give the table with --table)");
  url.database = decode_login(path.substr(1));
  const auto tls = database_tls_of(mark == std::string::npos ? "" : parts->rest.substr(mark + 1));
  if (!tls) return tls.error();
  url.tls = *tls;
  url.address = fmt::format("{}://{}{}{}", scheme, parts->bracketed ? '[' + url.host + ']' : url.host,
                            url.port == 0 ? std::string() : fmt::format(":{}", url.port), path);
  return url;
}

Result<ServerUrl> parse_bucket_url(const std::string& text) {
  const auto malformed = [](const std::string& why) {
    return Error{ErrorKind::invalid,
                 why + "; write it like s3://KEY_ID:SECRET@bucket/prefix, and give the server with --endpoint"};
  };
  const auto parts = split_url(text, UrlLogin::allowed);
  if (!parts) return malformed(parts.error().text);
  if (parts->port != 0 || parts->rest.find_first_of("?#") != std::string::npos)
    return malformed("has a port or a query");
  ServerUrl url;
  url.protocol = ServerUrl::Protocol::s3;
  url.with_login = text;
  url.bucket = parts->host;
  if (!parts->rest.empty()) url.prefix = parts->rest.substr(1);
  if (!url.prefix.empty() && !url.prefix.ends_with('/')) url.prefix += '/';
  url.address = "s3://" + url.bucket;
  const std::string& login = parts->login;
  if (login.empty()) return url;
  const std::size_t colon = login.find(':');
  if (colon == std::string::npos || colon == 0 || colon + 1 == login.size())
    return malformed("lacks the key's id or the key itself");
  url.secret = fmt::format("[default]\naws_access_key_id = {}\naws_secret_access_key = {}",
                           decode_login(login.substr(0, colon)), decode_login(login.substr(colon + 1)));
  return url;
}

}  // namespace

bool is_mqtt_url(std::string_view text) {
  const std::string url = complete_url(text, "nats");
  return url.starts_with("mqtt://") || url.starts_with("mqtts://");
}

bool is_nats_url(std::string_view text) {
  const std::string url = complete_url(text, "http");
  return url.starts_with("nats://") || url.starts_with("tls://");
}

const char* ServerUrl::secret_key() const {
  if (protocol == Protocol::http) return "basic_file";
  if (protocol == Protocol::s3) return "credentials_file";
  if (has_secret_user) return "user_file";
  return user.empty() ? "token_file" : "password_file";
}

std::string ServerUrl::secret_file(const std::string& owner) const {
  if (protocol == Protocol::http) return owner + ".login";
  if (protocol == Protocol::s3) return owner + ".credentials";
  return owner + (user.empty() ? ".token" : ".password");
}

Result<ServerUrl> parse_server_url(std::string_view text) {
  const std::string url = complete_url(text, "nats");
  const std::string scheme = url.substr(0, url.find("://"));
  if (scheme == "nats" || scheme == "tls") return parse_nats_server(url);
  if (scheme == "http" || scheme == "https") return parse_http_server(url);
  if (is_mqtt_url(url)) return parse_mqtt_server(url);
  if (scheme == "postgres" || scheme == "postgresql") return parse_database_server(url, ServerUrl::Protocol::postgres);
  if (scheme == "mysql" || scheme == "mariadb") return parse_database_server(url, ServerUrl::Protocol::mysql);
  if (scheme == "s3") return parse_bucket_url(url);
  return Error{ErrorKind::invalid, "has an unsupported scheme; `holdfast init --help` lists the supported ones"};
}

}  // namespace holdfast
