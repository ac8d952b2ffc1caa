// The paths that a configuration names, collected where ConfigTable reads them, so that a rule about all of them cannot
// miss a key. Defined in config_table.cc.
#pragma once

#include <string>
#include <vector>

namespace holdfast {

struct ConfiguredPath {
  std::string key;  // "target.tls_key"
  int line = 0;
  std::string path;      // absolute, with variables expanded
  bool certain = false;  // read with path_rule; otherwise it only looks like a path, as an ODBC `driver` can
  // Of a drop directory: what the service leaves alone, and so needs no access to. ConfiguredPaths does not fill it.
  std::vector<std::string> exclude{};
  bool only_reads = false;  // likewise: its source has `follow`
};

// While it lives, it gets every path that a ConfigTable reads on this thread. An outer one gets them when it ends.
class ConfiguredPaths {
 public:
  ConfiguredPaths();
  ~ConfiguredPaths();
  ConfiguredPaths(const ConfiguredPaths&) = delete;
  ConfiguredPaths& operator=(const ConfiguredPaths&) = delete;

  const std::vector<ConfiguredPath>& all() const { return paths_; }

 private:
  std::vector<ConfiguredPath> paths_;
  std::vector<ConfiguredPath>* outer_;
};

}  // namespace holdfast
