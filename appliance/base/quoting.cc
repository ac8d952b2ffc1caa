#include "appliance/base/quoting.h"

#include <fmt/format.h>

#include <algorithm>

#include "forwarder/encoding/hex_escape.h"

namespace holdfast {

std::string config_string(std::string_view text) {
  std::string quoted = "\"";
  for (; !text.empty(); text.remove_prefix(1)) {
    const auto byte = static_cast<unsigned char>(text.front());
    if (byte < 0x20 || byte == 0x7f) {
      quoted += fmt::format("\\u{:04X}", byte);
      continue;
    }
    if (byte == '"' || byte == '\\') quoted += '\\';
    if (text.starts_with("${")) quoted += '$';
    quoted += text.front();
  }
  return quoted + '"';
}

std::string shell_word(std::string_view text) {
  if (!text.empty() && is_alphanumeric_or(text, "-_./:,@+")) return std::string(text);
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return quoted + '\'';
}

}  // namespace holdfast
