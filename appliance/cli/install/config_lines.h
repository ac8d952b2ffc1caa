// Edits the text of a configuration, and keeps its comments and line numbers. It does not parse TOML, so an edit can
// miss an unusual spelling: read the result again to verify it. Pure.
#pragma once

#include <string>
#include <vector>

#include "forwarder/settings/config_paths.h"

namespace holdfast {

// Lines are numbered from 1. An edit of a line that does not exist does nothing.
class ConfigLines {
 public:
  // Relative paths in `text` start at `directory`.
  ConfigLines(const std::string& text, std::string directory);

  void comment_out(int line);
  void replace_line(int line, std::string text);
  void replace_path(const ConfiguredPath& named, const std::string& value);
  std::string text() const;

 private:
  std::string* find(int line);
  bool replace_in(std::string& line, const std::string& path, const std::string& value) const;

  std::vector<std::string> lines_;
  std::string directory_;
};

}  // namespace holdfast
