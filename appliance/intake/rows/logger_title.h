// The key `csv.logger`: finds a logger's name in the titles above a CSV header. Pure; accepts any bytes.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace holdfast {

inline constexpr std::string_view kBetweenTitles = " | ";  // as in CsvSplitter::titles()
inline constexpr std::string_view kTitleDelimiters = ",;\t";
inline constexpr std::string_view kTitlePadding = ",;\t \"";  // around a value, and no part of it
inline constexpr std::size_t kMostLoggerPatterns = 8;

// Returns the texts that the patterns' asterisks match, joined with slashes, or nothing unless all patterns match.
//
// A pattern like "Serial: *" matches at the start of a title or of one of its cells, and the first match counts. One
// that begins with an asterisk matches only the first title. An asterisk extends to the text that follows it in the
// pattern, or else to the end of the title.
std::string logger_in_titles(std::span<const std::string> patterns, std::string_view titles);

// For ConfigTable. The empty pattern says that no title names the logger.
const char* logger_pattern_rule(std::string_view pattern);

// Whether the patterns say that.
inline bool ignores_titles(std::span<const std::string> patterns) {
  return patterns.size() == 1 && patterns.front().empty();
}

}  // namespace holdfast
