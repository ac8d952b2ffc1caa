// Escapes text for a JSON string. Targets store the result and compare it when a record is sent again, so the output
// of a style must never change. A library would not guarantee that.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace holdfast {

// How a quote, a backslash and the bytes below 0x20 are written. Hexadecimal digits are in lower case.
enum class JsonEscapes : std::uint8_t {
  numeric,           // all as \u00xx
  numeric_controls,  // \" and \\, and the others as \u00xx
  shortest,          // also \b, \f, \n, \r and \t
};

// Adds no quotes. All other bytes are copied, so the result is valid JSON only if `text` is UTF-8.
void append_json_escaped(std::string& out, std::string_view text, JsonEscapes style);
// The same, in quotes.
std::string json_quoted(std::string_view text, JsonEscapes style);

}  // namespace holdfast
