#include "forwarder/net/nats_url.h"

#include <fmt/format.h>

#include <charconv>

#include "forwarder/net/url_text.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

NatsEndpoint endpoint_of(const UrlParts& parts) {
  NatsEndpoint endpoint;
  endpoint.tls = parts.scheme == "tls";
  endpoint.login = parts.login;
  endpoint.host = parts.host;
  if (parts.port != 0) endpoint.port = parts.port;
  return endpoint;
}

Result<NatsEndpoint> parse_one(std::string_view url) {
  const auto parts = split_url(url, UrlLogin::allowed);
  if (!parts) return parts.error();
  if (parts->scheme != "nats" && parts->scheme != "tls") return Error{ErrorKind::invalid, "has an unsupported scheme"};
  if (!parts->rest.empty() && parts->rest != "/") return Error{ErrorKind::invalid, "has a path"};
  return endpoint_of(*parts);
}

}  // namespace

std::optional<std::vector<NatsEndpoint>> parse_nats_url(std::string_view url) {
  std::vector<NatsEndpoint> endpoints;
  for (;;) {
    const std::size_t comma = url.find(',');
    auto endpoint = parse_one(url.substr(0, comma));
    if (!endpoint) return std::nullopt;
    endpoints.push_back(std::move(*endpoint));
    if (comma == std::string_view::npos) return endpoints;
    url.remove_prefix(comma + 1);
  }
}

Result<std::string> complete_nats_url(std::string_view typed, std::string default_scheme) {
  std::string urls;
  for (;;) {
    const std::size_t comma = typed.find(',');
    const std::string_view one = trim_blanks(typed.substr(0, comma));
    // The rest of a password, which must not be sent to a host as a token.
    if (!urls.empty() && !has_scheme(one) && one.find('@') != std::string_view::npos)
      return Error{ErrorKind::invalid, "has a comma in its login"};
    const std::string url = complete_url(one, default_scheme);
    const auto endpoint = parse_one(url);
    if (!endpoint) return endpoint.error();
    default_scheme = endpoint->tls ? "tls" : "nats";
    urls += url;
    if (comma == std::string_view::npos) return urls;
    urls += ',';
    typed.remove_prefix(comma + 1);
  }
}

std::optional<NatsEndpoint> parse_place(std::string_view place) {
  UrlParts parts;
  if (!split_host_and_port(place, parts)) return std::nullopt;
  return endpoint_of(parts);
}

std::string host_and_port(const NatsEndpoint& endpoint) {
  const bool v6 = endpoint.host.find(':') != std::string::npos;
  return fmt::format("{}{}{}:{}", v6 ? "[" : "", endpoint.host, v6 ? "]" : "", endpoint.port);
}

std::string decode_login(std::string_view text) {
  std::string decoded;
  while (!text.empty()) {
    unsigned char byte = 0;
    const bool escape = text.size() >= 3 && text.front() == '%' &&
                        std::from_chars(text.data() + 1, text.data() + 3, byte, 16).ptr == text.data() + 3 && byte != 0;
    decoded.push_back(escape ? static_cast<char>(byte) : text.front());
    text.remove_prefix(escape ? 3 : 1);
  }
  return decoded;
}

std::string place_of(const NatsEndpoint& endpoint) {
  return fmt::format("{}://{}", endpoint.tls ? "tls" : "nats", host_and_port(endpoint));
}

std::string nats_servers_text(std::string_view url) {
  return join_each(parse_nats_url(url).value_or(std::vector<NatsEndpoint>()), ", ", place_of);
}

}  // namespace holdfast
