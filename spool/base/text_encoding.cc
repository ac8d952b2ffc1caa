#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

// After ASCII: U+00A0, U+2009, U+200B, U+202F and U+FEFF.
constexpr std::string_view kBlankCharacters[] = {
    " ", "\t", "\r", "\n", "\xc2\xa0", "\xe2\x80\x89", "\xe2\x80\x8b", "\xe2\x80\xaf", kUtf8Bom};

}  // namespace

TextEncoding detect_encoding(std::string_view bytes) {
  using namespace std::string_view_literals;
  if (bytes.starts_with("\xff\xfe\0\0"sv) || bytes.starts_with("\0\0\xfe\xff"sv)) return TextEncoding::utf32;
  if (bytes.starts_with("\xff\xfe")) return TextEncoding::utf16_le;
  if (bytes.starts_with("\xfe\xff")) return TextEncoding::utf16_be;
  if (bytes.size() < 4 || bytes.size() % 2 != 0) return TextEncoding::utf8;
  const auto is_ascii = [&](std::size_t low, std::size_t high) {
    const auto byte = static_cast<unsigned char>(bytes[low]);
    return bytes[high] == '\0' && byte >= '\t' && byte < 0x7f;
  };
  if (is_ascii(0, 1) && is_ascii(2, 3)) return TextEncoding::utf16_le;
  if (is_ascii(1, 0) && is_ascii(3, 2)) return TextEncoding::utf16_be;
  return TextEncoding::utf8;
}

const char* encoding_name(TextEncoding encoding) {
  if (encoding == TextEncoding::utf8) return "UTF-8";
  return encoding == TextEncoding::utf32 ? "UTF-32" : "UTF-16";
}

bool append_utf16_as_utf8(std::string_view bytes, TextEncoding encoding, std::string& out) {
  if (bytes.size() % 2 != 0) return false;
  const std::size_t high = encoding == TextEncoding::utf16_le ? 1 : 0;
  const auto unit = [&](std::size_t at) -> char32_t {
    const char32_t upper = static_cast<unsigned char>(bytes[at + high]);
    return (upper << 8) | static_cast<unsigned char>(bytes[at + 1 - high]);
  };
  for (std::size_t at = 0; at < bytes.size(); at += 2) {
    char32_t code = unit(at);
    if (code >= 0xd800 && code <= 0xdfff) {
      at += 2;
      if (code > 0xdbff || at == bytes.size() || (unit(at) & 0xfc00) != 0xdc00) return false;
      code = 0x10000 + ((code & 0x3ff) << 10) + (unit(at) & 0x3ff);
    }
    append_code_point(code, out);
  }
  return true;
}

void append_code_point(char32_t code, std::string& out) {
  constexpr char32_t kLead[] = {0x00, 0xc0, 0xe0, 0xf0};
  unsigned following = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  out.push_back(static_cast<char>(kLead[following] | (code >> (6 * following))));
  while (following-- > 0) out.push_back(static_cast<char>(0x80 | ((code >> (6 * following)) & 0x3f)));
}

char32_t code_point_of(std::string_view character) {
  char32_t code = static_cast<unsigned char>(character.front());
  if (character.size() > 1) code &= 0x7fu >> character.size();
  for (const char c : character.substr(1)) code = (code << 6) | (static_cast<unsigned char>(c) & 0x3fu);
  return code;
}

std::string_view without_bom(std::string_view text) {
  return text.starts_with(kUtf8Bom) ? text.substr(kUtf8Bom.size()) : text;
}

std::string_view trim_blanks(std::string_view text) {
  for (std::size_t before = 0; before != text.size();) {
    before = text.size();
    for (const std::string_view blank : kBlankCharacters) {
      if (text.starts_with(blank)) text.remove_prefix(blank.size());
      if (text.ends_with(blank)) text.remove_suffix(blank.size());
    }
  }
  return text;
}

}  // namespace holdfast
