#include "forwarder/net/url_text.h"

#include <algorithm>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

Error invalid_url(const char* cause) {
  return {ErrorKind::invalid, cause};
}

std::string scheme_of(std::string_view url) {
  return in_lower_case(url.substr(0, url.find(':')));
}

}  // namespace

bool has_scheme(std::string_view url) {
  const std::size_t end = url.find_first_of(":/?#@");
  return end != 0 && end != std::string_view::npos && url.substr(end).starts_with("://");
}

std::string complete_url(std::string_view typed, std::string_view default_scheme) {
  typed = trim_blanks(typed);
  if (has_scheme(typed)) return scheme_of(typed).append(typed.substr(typed.find(':')));
  // "https//host" and "https:/host" have a mistyped scheme, not a host named https.
  const std::size_t slash = typed.find('/');
  const bool mistyped = slash != std::string_view::npos &&
                        (slash == 0 || typed[slash - 1] == ':' || typed.substr(slash).starts_with("//"));
  return mistyped ? std::string(typed) : std::string(default_scheme).append("://").append(typed);
}

Result<void> split_host_and_port(std::string_view text, UrlParts& into) {
  into.bracketed = text.starts_with('[');
  const std::size_t end = text.find(into.bracketed ? ']' : ':');
  if (into.bracketed && end == std::string_view::npos) return invalid_url("has a '[' without a ']'");
  into.host = into.bracketed ? text.substr(1, end - 1) : text.substr(0, end);
  const std::string_view port = text.substr(into.bracketed ? end + 1 : into.host.size());
  if (!into.bracketed && std::ranges::count(port, ':') > 1)
    return invalid_url("has several colons in its address (an IPv6 address needs brackets)");
  if (into.host.empty()) return invalid_url("has no host");
  if (into.host.find_first_of("/?#@ \t[]") != std::string::npos) return invalid_url("has an invalid host");
  if (port.empty()) return {};
  into.port = port.starts_with(':') ? parse_decimal<std::uint16_t>(port.substr(1)).value_or(0) : std::uint16_t{0};
  if (into.port == 0) return invalid_url("has an invalid port");
  return {};
}

Result<UrlParts> split_url(std::string_view url, UrlLogin login) {
  if (url.find_first_of(" \t\r\n") != std::string_view::npos) return invalid_url("contains a space");
  if (!has_scheme(url)) return invalid_url("has a malformed scheme");
  UrlParts parts;
  parts.scheme = scheme_of(url);
  url.remove_prefix(parts.scheme.size() + 3);
  const std::size_t at = url.rfind('@');
  // Without a colon before it, a slash begins a path, and that path contains the '@'.
  if (login == UrlLogin::allowed && at != std::string_view::npos && url.find('/') >= std::min(url.find(':'), at)) {
    parts.login = url.substr(0, at);
    url.remove_prefix(at + 1);
  }
  const std::string_view authority = url.substr(0, url.find_first_of("/?#"));
  if (authority.find('@') != std::string_view::npos) return invalid_url("contains a login");
  parts.rest = url.substr(authority.size());
  HOLDFAST_TRY(split_host_and_port(authority, parts));
  return parts;
}

}  // namespace holdfast
