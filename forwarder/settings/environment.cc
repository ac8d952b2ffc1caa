#include "forwarder/settings/environment.h"

#include <algorithm>
#include <cstdlib>

namespace holdfast {
namespace {

constexpr std::string_view kVariableCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_0123456789";
constexpr std::size_t kLongestReference = 4096;  // keeps the search for '}' linear

void add_once(std::vector<std::string>& names, const std::string& name) {
  constexpr std::size_t kMostReported = 8;
  if (names.size() < kMostReported && std::ranges::find(names, name) == names.end()) names.push_back(name);
}

// `text` begins with "${". Appends the value, and returns the length of the reference, or 0 if it is malformed.
std::size_t expand_reference(std::string_view text, ExpandedText& into) {
  const std::size_t close = text.substr(0, kLongestReference).find('}');
  if (close == std::string_view::npos) return 0;
  const std::string_view inside = text.substr(2, close - 2);
  const std::string name(inside.substr(0, inside.find_first_not_of(kVariableCharacters)));
  const std::string_view rest = inside.substr(name.size());
  const bool has_default = rest.starts_with(":-") && !mentions_variable(rest);
  if (name.empty() || (name.front() >= '0' && name.front() <= '9') || (!rest.empty() && !has_default)) return 0;
  const char* value = std::getenv(name.c_str());
  if (value != nullptr && *value != '\0') {
    into.text += value;
  } else if (has_default) {
    into.text += rest.substr(2);
  } else if (value != nullptr) {
    add_once(into.empty, name);
  } else {
    into.text += text.substr(0, close + 1);
    add_once(into.unset, name);
  }
  return close + 1;
}

}  // namespace

ExpandedText expand_environment(std::string_view text) {
  ExpandedText expansion;
  while (!text.empty()) {
    std::size_t used = 0;
    if (text.starts_with("$${")) {
      expansion.text += "${";
      used = 3;
    } else if (text.starts_with("${")) {
      used = expand_reference(text, expansion);
      expansion.malformed = expansion.malformed || used == 0;
    }
    if (used == 0) expansion.text += text[used++];
    text.remove_prefix(used);
  }
  return expansion;
}

}  // namespace holdfast
