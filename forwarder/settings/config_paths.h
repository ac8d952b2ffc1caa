// The paths that a configuration names, collected where ConfigTable reads them, so that a rule about all of them cannot
// miss a key.
#pragma once

#include <string>
#include <vector>

namespace holdfast {

struct ConfiguredPath {
  std::string key;  // "target.tls_key"
  int line = 0;
  std::string path;      // absolute, with variables expanded
  bool certain = false;  // read with path_rule; otherwise it only looks like a path, as an ODBC `driver` can
  // Of a drop directory: what the service leaves alone, and so needs no access to. ConfigTable does not fill it.
  std::vector<std::string> exclude{};
  bool only_reads = false;  // likewise: its source has `follow`
};

}  // namespace holdfast
