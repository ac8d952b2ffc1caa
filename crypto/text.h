// What crosses a border as text: bytes in base64 or hexadecimal, UTF-8, decimal numbers. Pure.
#pragma once

#include <charconv>
#include <optional>
#include <string>
#include <string_view>

#include "crypto/bytes.h"

namespace holdfast {

// With padding (RFC 4648, section 4).
std::string to_base64(ByteView bytes);
// Nothing: not that, to the last character.
std::optional<Bytes> from_base64(std::string_view text);

// Fills `bytes`. Returns false unless `text` is exactly two hexadecimal digits, in either case, for each of them.
inline bool read_hex(std::string_view text, std::span<std::uint8_t> bytes) {
  if (text.size() != 2 * bytes.size()) return false;
  const char* next = text.data();
  for (std::uint8_t& byte : bytes) {
    if (std::from_chars(next, next + 2, byte, 16).ptr != next + 2) return false;
    next += 2;
  }
  return true;
}

// How many bytes the character at the front has; 0 when it is none (RFC 3629, section 4), or the text is empty.
std::size_t utf8_length(std::string_view text);
// The offset of the first byte that is not valid UTF-8.
std::optional<std::size_t> find_invalid_utf8(std::string_view text);
inline bool is_utf8(std::string_view text) {
  return !find_invalid_utf8(text);
}

// The whole text, in decimal, within the range of the type; no white space, no plus.
template <typename Number>
std::optional<Number> parse_decimal(std::string_view text) {
  Number number{};
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc{} || end != text.data() + text.size()) return std::nullopt;
  return number;
}

}  // namespace holdfast
