// Text as editors save it: byte order marks, UTF-16, and blank characters that cannot be seen. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace holdfast {

inline constexpr std::string_view kUtf8Bom = "\xef\xbb\xbf";

enum class TextEncoding : std::uint8_t { utf8, utf16_le, utf16_be, utf32 };

// Decides by the byte order mark, or else by the zero bytes in the first characters. Everything else counts as UTF-8.
TextEncoding detect_encoding(std::string_view bytes);
// "UTF-8", "UTF-16" or "UTF-32".
const char* encoding_name(TextEncoding encoding);

// Appends UTF-16 to `out` as UTF-8, at most three bytes for every two. Returns false if the input is malformed.
bool append_utf16_as_utf8(std::string_view bytes, TextEncoding encoding, std::string& out);
// Both write U+FFFD for each byte of `text` that is not valid UTF-8.
std::string encode_as_utf16(std::string_view text, TextEncoding encoding);
std::string replace_invalid_utf8(std::string_view text);
void append_code_point(char32_t code, std::string& out);
// `character` is one valid UTF-8 sequence.
char32_t code_point_of(std::string_view character);

std::string_view without_bom(std::string_view text);
// Removes white space from both ends, including no-break and zero-width spaces.
std::string_view trim_blanks(std::string_view text);

}  // namespace holdfast
