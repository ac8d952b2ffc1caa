#include "forwarder/encoding/json_string.h"

#include <algorithm>

#include "spool/base/byte_scan.h"

namespace holdfast {
namespace {

void append_json_escape(std::string& out, char c, JsonEscapes style) {
  constexpr std::string_view kNamed = "\b\f\n\r\t", kNames = "bfnrt", kHexDigits = "0123456789abcdef";
  const auto byte = static_cast<unsigned char>(c);
  if (style != JsonEscapes::numeric && (c == '"' || c == '\\')) {
    out.append({'\\', c});
  } else if (const std::size_t at = kNamed.find(c); style == JsonEscapes::shortest && at != std::string_view::npos) {
    out.append({'\\', kNames[at]});
  } else {
    out.append({'\\', 'u', '0', '0', kHexDigits[byte >> 4], kHexDigits[byte & 0xf]});
  }
}

}  // namespace

void append_json_escaped(std::string& out, std::string_view text, JsonEscapes style) {
  const auto needs_escape = [](std::uint8_t c) { return c == '"' || c == '\\' || c < 0x20; };
  if (!any_byte(text, needs_escape)) {
    out.append(text);
    return;
  }
  while (true) {
    const auto plain = static_cast<std::size_t>(std::ranges::find_if(text, needs_escape) - text.begin());
    out.append(text.substr(0, plain));
    if (plain == text.size()) return;
    append_json_escape(out, text[plain], style);
    text.remove_prefix(plain + 1);
  }
}

std::string json_quoted(std::string_view text, JsonEscapes style) {
  std::string out = "\"";
  append_json_escaped(out, text, style);
  out += '"';
  return out;
}

}  // namespace holdfast
