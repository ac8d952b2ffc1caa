#include "appliance/service/terminal/terminal_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>

#include "crypto/text.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

enum class Escaping : std::uint8_t { text, line, json };

bool needs_escape(std::uint32_t code, Escaping how) {
  if (code == '\n') return how == Escaping::line;
  if (code < 0x20) return code != '\t';
  return (code >= 0x7f && code <= 0x9f) || code == 0x61c || code == 0x200e || code == 0x200f ||
         (code >= 0x2028 && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069) || code == 0xfeff;
}

std::string with_escapes(std::string_view text, Escaping how) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const auto plain = static_cast<std::size_t>(
        std::ranges::find_if(text, [](unsigned char c) { return c < 0x20 || c >= 0x7f; }) - text.begin());
    out += text.substr(0, plain);
    text.remove_prefix(plain);
    if (text.empty()) break;
    const std::size_t length = utf8_length(text);
    const std::string_view character = text.substr(0, std::max<std::size_t>(length, 1));
    const std::uint32_t code = code_point_of(character);
    if (length != 0 && !needs_escape(code, how)) {
      out += character;
    } else if (length > 1 || how == Escaping::json) {
      out += fmt::format("\\u{:04x}", code);
    } else {
      out += fmt::format("\\x{:02x}", code);
    }
    text.remove_prefix(character.size());
  }
  return out;
}

}  // namespace

std::string escape_text(std::string_view text) {
  return with_escapes(text, Escaping::text);
}

std::string escape_line(std::string_view text) {
  return with_escapes(text, Escaping::line);
}

std::string escape_json(std::string_view json) {
  return with_escapes(json, Escaping::json);
}

std::string aligned_table(const std::vector<TableLine>& lines) {
  std::vector<std::size_t> widths(lines.front().size());
  for (const TableLine& cells : lines) {
    for (std::size_t column = 0; column < cells.size(); ++column)
      widths[column] = std::max(widths[column], escape_line(cells[column]).size());
  }
  std::string text;
  for (const TableLine& cells : lines) {
    for (std::size_t column = 0; column < cells.size(); ++column)
      text += fmt::format("{:<{}}", escape_line(cells[column]), widths[column] + 2);
    text.erase(text.find_last_not_of(' ') + 1);
    text += '\n';
  }
  return text;
}

}  // namespace holdfast
