#include "forwarder/encoding/percent_decoding.h"

#include "forwarder/encoding/hex_escape.h"

namespace holdfast {

std::optional<std::string> percent_decoded(std::string_view text) {
  std::string decoded;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] != '%') {
      decoded += text[at];
      continue;
    }
    std::uint8_t byte = 0;
    if (!read_hex(text.substr(at + 1, 2), {&byte, 1})) return std::nullopt;
    decoded += static_cast<char>(byte);
    at += 2;
  }
  return decoded;
}

}  // namespace holdfast
