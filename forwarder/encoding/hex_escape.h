// Percent-encoding, and its variants with another escape character. Pure.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "crypto/text.h"

namespace holdfast {

// Whether `c` is an ASCII letter, a digit or one of `others`.
constexpr bool is_alphanumeric_or(char c, std::string_view others) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
         others.find(c) != std::string_view::npos;
}

// Whether all of `text` is. True if it is empty.
constexpr bool is_alphanumeric_or(std::string_view text, std::string_view others) {
  return std::ranges::all_of(text, [others](char c) { return is_alphanumeric_or(c, others); });
}

// Replaces each byte with `mark` and two hexadecimal digits, unless is_plain(byte, index).
template <typename IsPlain>
std::string hex_escaped(std::string_view text, char mark, IsPlain is_plain, const char* digits = "0123456789ABCDEF") {
  std::size_t at = 0;
  while (at < text.size() && is_plain(text[at], at)) ++at;
  std::string out(text.substr(0, at));
  for (; at < text.size(); ++at) {
    const auto byte = static_cast<unsigned char>(text[at]);
    if (is_plain(text[at], at)) {
      out.push_back(text[at]);
    } else {
      out.append({mark, digits[byte >> 4], digits[byte & 0xf]});
    }
  }
  return out;
}

// For a part of a URL: all but the unreserved characters of RFC 3986 become %XX.
inline std::string escaped_component(std::string_view text) {
  return hex_escaped(text, '%', [](char c, std::size_t) { return is_alphanumeric_or(c, "-._~"); });
}

// For a header value: '%' and bytes outside 0x21 to 0x7E become %XX.
inline std::string escaped_header_value(std::string_view text) {
  return hex_escaped(text, '%', [](char c, std::size_t) { return c > 0x20 && c < 0x7f && c != '%'; });
}

}  // namespace holdfast
