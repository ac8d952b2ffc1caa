// The syntax that all URLs share. The NATS and HTTP parsers add their own rules. Pure.
//
// Errors are `invalid`. Their text is the rest of a sentence, like "has an invalid port", and quotes nothing, because
// a URL can hold a password.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "spool/base/result.h"

namespace holdfast {

struct UrlParts {
  std::string scheme;  // in lower case
  std::string login;   // as written
  std::string host;    // without brackets
  bool bracketed = false;
  std::uint16_t port = 0;  // 0: not given
  std::string rest;        // from the path on
};

// With `allowed`, the login ends at the last '@', so that a password may contain '@', '/', '?' and '#'.
enum class UrlLogin : std::uint8_t { refused, allowed };

Result<UrlParts> split_url(std::string_view url, UrlLogin login);
// "host", "host:port", "[address]" or "[address]:port".
Result<void> split_host_and_port(std::string_view text, UrlParts& into);

bool has_scheme(std::string_view url);
// A URL as it was typed, without blanks around it and with its scheme in lower case. One that begins with the host
// gets `default_scheme`.
std::string complete_url(std::string_view typed, std::string_view default_scheme);

}  // namespace holdfast
