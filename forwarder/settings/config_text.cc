#include "forwarder/settings/config_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/base/text_encoding.h"

namespace holdfast {
namespace {

constexpr std::size_t kMaxKeyParts = 16;  // the deepest real key has four
constexpr char32_t kShieldOffset = 0x100000;

std::string character_name(char32_t code) {
  const auto number = static_cast<std::uint32_t>(code);
  const auto named = [&](const char* name, const char* advice) {
    return fmt::format("{} (U+{:04X}); {}", name, number, advice);
  };
  if ((code >= 0x2018 && code <= 0x201f) || code == 0xab || code == 0xbb)
    return named("a curly quote", "use straight quotes (\")");
  if (code == 0xa0 || code == 0x202f) return named("a no-break space", "replace it with a plain space");
  if ((code >= 0x2000 && code <= 0x200a) || code == 0x3000)
    return named("a typographic space", "replace it with a plain space");
  if (code >= 0x200b && code <= 0x200d) return named("a zero-width space", "delete it");
  if (code == 0xfeff) return named("a byte order mark", "delete it");
  if ((code >= 0x2010 && code <= 0x2015) || code == 0x2212) return named("a typographic dash", "use a plain '-'");
  return named("a non-ASCII character", "put the text in quotes");
}

// "column 8 has <what>", at the line of `offset`. Columns count characters.
Finding fault_at(std::string_view text, std::size_t offset, const std::string& what) {
  const std::string_view before = text.substr(0, offset);
  const std::string_view line = before.substr(before.rfind('\n') + 1);
  const auto column = 1 + std::ranges::count_if(line, [](unsigned char c) { return (c & 0xc0) != 0x80; });
  return {1 + static_cast<int>(std::ranges::count(before, '\n')), "", fmt::format("column {} has {}", column, what)};
}

Finding character_fault(std::string_view text, std::size_t offset) {
  return fault_at(text, offset, character_name(code_point_of(text.substr(offset, utf8_length(text.substr(offset))))));
}

// The offset after the string that begins at `at`. An unterminated single-line string ends with its line.
std::size_t skip_string(std::string_view text, std::size_t at) {
  const char quote = text[at];
  const bool multi_line = text.substr(at).starts_with(std::string(3, quote));
  const std::string closing(multi_line ? 3 : 1, quote);
  for (at += closing.size(); at < text.size() && !text.substr(at).starts_with(closing); ++at) {
    if (text[at] == '\n' && !multi_line) return at;
    if (quote == '"' && text[at] == '\\' && !text.substr(at + 1).starts_with('\n')) ++at;
  }
  // Up to two quotes before the closing three belong to the string.
  const std::size_t end = multi_line ? std::min(text.find_first_not_of(quote, at), at + 5) : at + 1;
  return std::min(end, text.size());
}

std::string move_characters(std::string_view text, char32_t from, char32_t to) {
  std::string moved;
  moved.reserve(text.size());
  while (!text.empty()) {
    const std::string_view character = text.substr(0, std::max<std::size_t>(1, utf8_length(text)));
    const char32_t code = code_point_of(character);
    if (character.size() > 1 && code >= from + 0x80 && code <= from + 0xfeff) {
      append_code_point(code - from + to, moved);
    } else {
      moved.append(character);
    }
    text.remove_prefix(character.size());
  }
  return moved;
}

std::string_view line_numbered(std::string_view text, int number) {
  for (; number > 1 && text.find('\n') != std::string_view::npos; --number) text.remove_prefix(text.find('\n') + 1);
  return text.substr(0, text.find('\n'));
}

// `key = value` as it should be written. A value that may be a secret is not repeated.
std::string quoted_assignment(std::string_view key, std::string_view value) {
  constexpr std::size_t kLongestShown = 80;
  const auto is_plain = [](char c) { return c >= ' ' && c <= '~' && c != '@' && c != '?' && c != '"' && c != '\\'; };
  const bool is_setting = std::ranges::all_of(key, [](char c) { return c == '_' || (c >= 'a' && c <= 'z'); }) &&
                          key != "password" && key != "token" && key != "authorization";
  if (!is_setting || value.size() > kLongestShown || !std::ranges::all_of(value, is_plain))
    return fmt::format("{} = \"...\"", key);
  if (!value.starts_with('[') || !value.ends_with(']')) return fmt::format("{} = \"{}\"", key, value);
  std::string items;
  for (value = value.substr(1, value.size() - 2); !trim_blanks(value).empty();) {
    const std::string_view item = take_until(value, ",");
    items += fmt::format("{}\"{}\"", items.empty() ? "" : ", ", trim_blanks(item));
  }
  return fmt::format("{} = [{}]", key, items);
}

bool is_bare_key(std::string_view key) {
  constexpr std::size_t kLongestKey = 64;
  const auto is_bare = [](char c) {
    return (ascii_lower(c) >= 'a' && ascii_lower(c) <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '-' ||
           c == '.';
  };
  return !key.empty() && key.size() <= kLongestKey && std::ranges::all_of(key, is_bare);
}

}  // namespace

std::optional<Finding> find_text_fault(std::string_view text) {
  if (const TextEncoding encoding = detect_encoding(text); encoding != TextEncoding::utf8)
    return Finding{1, "", fmt::format("the file is {}; save it as UTF-8", encoding_name(encoding))};
  text = without_bom(text);
  if (const std::size_t at = text.find('\0'); at != std::string_view::npos)
    return fault_at(text, at, "a NUL byte, as in UTF-16; save the file as UTF-8");
  if (const auto offset = find_invalid_utf8(text)) {
    const auto byte = static_cast<unsigned char>(text[*offset]);
    return fault_at(text, *offset, fmt::format("the byte 0x{:02X}, which is not UTF-8; save the file as UTF-8", byte));
  }
  if (text.find('\n') == std::string_view::npos && text.find('\r') != std::string_view::npos)
    return Finding{1, "", "the lines end with CR alone; save the file with LF or CRLF line ends"};
  std::size_t key_parts = 1;
  for (std::size_t at = 0; at < text.size();) {
    const char c = text[at];
    if (static_cast<unsigned char>(c) >= 0x80) return character_fault(text, at);
    if (c == '=' || c == ',' || c == '\n') key_parts = 1;
    if (c == '.' && ++key_parts > kMaxKeyParts) {
      Finding fault = fault_at(text, at, "");
      fault.text = fmt::format("key is nested too deeply; it may have at most {} parts", kMaxKeyParts);
      return fault;
    }
    if (c == '"' || c == '\'') {
      at = skip_string(text, at);
    } else {
      at = c == '#' ? text.find('\n', at) : at + 1;
    }
  }
  return std::nullopt;
}

std::string shield_characters(std::string_view text) {
  return move_characters(without_bom(text), 0, kShieldOffset);
}

std::string restore_characters(std::string_view text) {
  return move_characters(text, kShieldOffset, 0);
}

Finding explain_syntax_error(std::string_view text, Finding error, bool (*is_valid_toml)(std::string_view)) {
  text = without_bom(text);
  const std::string_view line = line_numbered(text, error.line);
  const auto error_mentions = [&](const char* words) { return error.text.find(words) != std::string::npos; };
  const std::size_t equals = std::min(line.find('='), line.size());
  const std::string_view key = trim_blanks(line.substr(0, equals));
  if (equals < line.size() && is_bare_key(key) && !is_valid_toml(line)) {
    std::string_view value = line.substr(equals + 1);
    // A straight quote that a curly one was meant to close.
    for (const char* curly : {"\xe2\x80\x9d", "\xe2\x80\x9c", "\xe2\x80\x99"}) {
      if (const std::size_t at = value.find(curly); at != std::string_view::npos)
        return character_fault(text, static_cast<std::size_t>(value.data() - text.data()) + at);
    }
    value = trim_blanks(value.substr(0, std::min(value.find(" #"), value.find("\t#"))));
    if (value.empty()) return {error.line, "", fmt::format("{} has no value; add one or remove the line", key)};
    if (equal_ignoring_case(value, "true") || equal_ignoring_case(value, "false"))
      return {error.line, "", "write true and false in lower case"};
    const bool is_open = value.starts_with('{') || (value.starts_with('[') && !value.ends_with(']'));
    if (!is_open && value.find_first_of("\"'") == std::string_view::npos)
      return {error.line, "", "put the value in quotes: " + quoted_assignment(key, value)};
  }
  if (error_mentions("could not determine value type") || error_mentions("parsing boolean") ||
      error_mentions("parsing floating-point") || error_mentions("parsing decimal integer"))
    error.text += "; put text values in quotes";
  if (error_mentions("escape sequence")) error.text += "; write a backslash as \\\\, or use single quotes";
  return error;
}

}  // namespace holdfast
