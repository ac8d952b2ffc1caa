#include "appliance/intake/rows/logger_title.h"

#include <algorithm>

#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

constexpr std::size_t kLongestLoggerPattern = 256;
constexpr std::size_t kLongestLoggerName = 1024;

// Empty unless `text` begins with a match in which no asterisk is blank.
std::string match_logger_pattern(std::string_view pattern, std::string_view text) {
  std::size_t star = pattern.find('*');
  if (!text.starts_with(pattern.substr(0, star))) return {};
  text.remove_prefix(std::min(star, pattern.size()));
  std::string name;
  while (star != std::string_view::npos) {
    pattern.remove_prefix(star + 1);
    star = pattern.find('*');
    const std::string_view after = pattern.substr(0, star), title = text.substr(0, text.find(kBetweenTitles));
    const std::size_t end = after.empty() ? title.size() : text.find(after);
    const std::string_view value = trim_ends(title.substr(0, end), kTitlePadding);
    if (end > title.size() || value.empty()) return {};
    name.append(name.empty() ? "" : "/").append(value);
    text.remove_prefix(end + after.size());
  }
  return name;
}

bool begins_title_cell(std::string_view titles, std::size_t at) {
  const std::size_t before = titles.substr(0, at).find_last_not_of(" \"");
  return before == std::string_view::npos || titles[before] == '|' ||
         kTitleDelimiters.find(titles[before]) != std::string_view::npos;
}

}  // namespace

std::string logger_in_titles(std::span<const std::string> patterns, std::string_view titles) {
  std::string name;
  for (const std::string& pattern : patterns) {
    const std::size_t starts = pattern.empty() ? 0 : pattern.starts_with('*') ? 1 : titles.size();
    std::string part;
    for (std::size_t at = 0; at < starts && part.empty(); ++at) {
      if (begins_title_cell(titles, at)) part = match_logger_pattern(pattern, titles.substr(at));
    }
    if (part.empty()) return {};
    name.append(name.empty() ? "" : "/").append(part);
  }
  return name.substr(0, kLongestLoggerName);
}

const char* logger_pattern_rule(std::string_view pattern) {
  const bool has_name = pattern.find('*') != std::string_view::npos && pattern.find("**") == std::string_view::npos;
  if (pattern.empty() || (has_name && pattern.size() <= kLongestLoggerPattern && is_utf8(pattern))) return nullptr;
  return R"(must be a title of up to 256 bytes with * for the logger's name, like "Serial: *", or "" for none)";
}

}  // namespace holdfast
