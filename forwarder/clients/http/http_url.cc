#include "forwarder/clients/http/http_url.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cstdint>

#include "forwarder/encoding/hex_escape.h"
#include "forwarder/net/url_text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

bool has_valid_host(const UrlParts& parts) {
  in6_addr address{};
  if (parts.bracketed) return ::inet_pton(AF_INET6, parts.host.c_str(), &address) == 1;
  return is_alphanumeric_or(parts.host, "-._");
}

}  // namespace

bool HttpUrl::is_loopback() const {
  if (equal_ignoring_case(host, "localhost") || host == "::1") return true;
  in_addr address{};
  return ::inet_pton(AF_INET, host.c_str(), &address) == 1 && (ntohl(address.s_addr) >> 24) == 127;
}

Result<HttpUrl> split_http_url(std::string_view text) {
  constexpr std::size_t kMost = 4096;
  const auto refuse = [](const char* cause) { return Error{ErrorKind::invalid, cause}; };
  if (text.size() > kMost) return refuse("is longer than 4,096 bytes");
  const auto parts = split_url(text, UrlLogin::refused);
  if (!parts) return parts.error();
  if (!has_valid_host(*parts)) return refuse("has an invalid host");
  if (text.find('#') != std::string_view::npos) return refuse("has a fragment");
  const auto is_printable = [](char c) { return c > 0x20 && c < 0x7f; };
  if (!std::ranges::all_of(text, is_printable) || text.find_first_of("\"<>\\^`{|}") != std::string_view::npos)
    return refuse("contains a character that must be written as %XX");
  return HttpUrl{parts->scheme, parts->host, parts->port == 0 ? "" : std::to_string(parts->port), parts->rest};
}

std::optional<HttpUrl> parse_http_url(std::string_view text) {
  auto url = split_http_url(text);
  if (!url) return std::nullopt;
  return *std::move(url);
}

bool is_http_in_the_clear(std::string_view text) {
  const auto url = parse_http_url(text);
  return url && url->scheme == "http";
}

bool is_on_this_machine(std::string_view text) {
  const auto url = parse_http_url(text);
  return url && url->is_loopback();
}

}  // namespace holdfast
