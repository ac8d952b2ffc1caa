#include "appliance/cli/install/config_lines.h"

#include <sstream>
#include <utility>

#include "appliance/base/quoting.h"
#include "forwarder/settings/rules.h"

namespace holdfast {

ConfigLines::ConfigLines(const std::string& text, std::string directory) : directory_(std::move(directory)) {
  std::istringstream in(text);
  for (std::string line; std::getline(in, line);) lines_.push_back(line);
}

std::string* ConfigLines::find(int line) {
  if (line < 1 || static_cast<std::size_t>(line) > lines_.size()) return nullptr;
  return &lines_[static_cast<std::size_t>(line) - 1];
}

void ConfigLines::comment_out(int line) {
  if (std::string* found = find(line)) found->insert(found->begin(), '#');
}

void ConfigLines::replace_line(int line, std::string text) {
  if (std::string* found = find(line)) *found = std::move(text);
}

bool ConfigLines::replace_in(std::string& line, const std::string& path, const std::string& value) const {
  constexpr const char* kMarks = "\"'#";
  for (std::size_t start = line.find_first_of(kMarks); start != std::string::npos && line[start] != '#';) {
    const char quote = line[start];
    std::size_t end = start + 1;
    while (end < line.size() && line[end] != quote) end += quote == '"' && line[end] == '\\' ? 2U : 1U;
    if (end >= line.size()) return false;
    const std::string literal = line.substr(start, end + 1 - start);
    if (literal == config_string(path) || resolve_path(literal.substr(1, literal.size() - 2), directory_) == path) {
      line.replace(start, literal.size(), config_string(value));
      return true;
    }
    start = line.find_first_of(kMarks, end + 1);
  }
  return false;
}

void ConfigLines::replace_path(const ConfiguredPath& named, const std::string& value) {
  bool in_array = false;
  for (int number = named.line; std::string* line = find(number); ++number) {
    if (replace_in(*line, named.path, value)) return;
    in_array = (in_array || line->find('[') != std::string::npos) && line->find(']') == std::string::npos;
    if (!in_array) return;
  }
}

std::string ConfigLines::text() const {
  std::string joined;
  for (const std::string& line : lines_) joined.append(line).push_back('\n');
  return joined;
}

}  // namespace holdfast
