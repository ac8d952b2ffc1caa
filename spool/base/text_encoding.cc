#include "spool/base/text_encoding.h"

#include <utf8cpp/utf8.h>

#include <ranges>

#include "crypto/text.h"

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
  return TextEncoding::utf8;
}

const char* encoding_name(TextEncoding encoding) {
  if (encoding == TextEncoding::utf8) return "UTF-8";
  return encoding == TextEncoding::utf32 ? "UTF-32" : "UTF-16";
}

bool append_utf16_as_utf8(std::string_view bytes, TextEncoding encoding, std::string& out) {
  if (bytes.size() % 2 != 0) return false;
  const std::size_t high = encoding == TextEncoding::utf16_le ? 1 : 0;
  // A view, because a copy would leave a secret in freed memory.
  const auto unit_at = [&](std::size_t index) {
    const auto byte = [&](std::size_t at) { return static_cast<unsigned char>(bytes[(2 * index) + at]); };
    return static_cast<char16_t>((byte(high) << 8) | byte(1 - high));
  };
  const auto units = std::views::iota(std::size_t{0}, bytes.size() / 2) | std::views::transform(unit_at);
  try {
    utf8::utf16to8(units.begin(), units.end(), std::back_inserter(out));
  } catch (const utf8::exception&) {
    return false;
  }
  return true;
}

std::string encode_as_utf16(std::string_view text, TextEncoding encoding) {
  const std::string valid = replace_invalid_utf8(text);
  std::u16string units;
  utf8::unchecked::utf8to16(valid.begin(), valid.end(), std::back_inserter(units));
  std::string bytes;
  for (const char16_t unit : units) {
    const char low = static_cast<char>(unit & 0xff), high = static_cast<char>(unit >> 8);
    bytes.append(encoding == TextEncoding::utf16_le ? std::string{low, high} : std::string{high, low});
  }
  return bytes;
}

// utf8::replace_invalid() would write one character for several bytes.
std::string replace_invalid_utf8(std::string_view text) {
  std::string valid;
  while (const auto at = find_invalid_utf8(text)) {
    valid.append(text.substr(0, *at)).append("\xef\xbf\xbd");
    text.remove_prefix(*at + 1);
  }
  valid.append(text);
  return valid;
}

void append_code_point(char32_t code, std::string& out) {
  utf8::unchecked::append(code, std::back_inserter(out));
}

char32_t code_point_of(std::string_view character) {
  if (character.size() == 1) return static_cast<unsigned char>(character.front());  // it may be invalid
  return utf8::unchecked::peek_next(character.begin());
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
