// Splitting and joining text, and comparing names in any case. ASCII letters only: no locale decides what a
// header is called.
#pragma once

#include <algorithm>
#include <functional>
#include <string>
#include <string_view>

namespace holdfast {

inline constexpr std::string_view kWhiteSpace = " \t\r\n";

constexpr char ascii_lower(char c) {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}

inline std::string in_lower_case(std::string_view text) {
  std::string lower(text);
  std::ranges::transform(lower, lower.begin(), ascii_lower);
  return lower;
}

constexpr bool equal_ignoring_case(std::string_view a, std::string_view b) {
  const auto same = [](char x, char y) { return ascii_lower(x) == ascii_lower(y); };
  return a.size() == b.size() && (a == b || std::equal(a.begin(), a.end(), b.begin(), same));
}

// Removes any of `characters` from both ends.
constexpr std::string_view trim_ends(std::string_view text, std::string_view characters) {
  // find_first_not_of() would call memchr() for each character.
  const auto is_trimmed = [characters](char c) { return std::ranges::find(characters, c) != characters.end(); };
  while (!text.empty() && is_trimmed(text.front())) text.remove_prefix(1);
  while (!text.empty() && is_trimmed(text.back())) text.remove_suffix(1);
  return text;
}

// Returns what is before the separator, and leaves what is after it.
constexpr std::string_view take_until(std::string_view& text, std::string_view separator) {
  const std::string_view first = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), first.size() + separator.size()));
  return first;
}

// The text that `convert` gives for each item, with `separator` between them.
template <typename Items, typename Convert = std::identity>
std::string join_each(const Items& items, std::string_view separator, Convert convert = {}) {
  std::string text;
  for (const auto& item : items) text.append(text.empty() ? "" : separator).append(std::invoke(convert, item));
  return text;
}

}  // namespace holdfast
