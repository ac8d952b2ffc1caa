// Reads the configuration file (TOML). Strict: an unknown key, a wrong type, a value that cannot be, is an error that
// names its line; all of them are found in one reading, so that nobody has to repair a file one start at a time.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "appliance/service/config/config.h"
#include "forwarder/settings/config_finding.h"

namespace holdfast {

inline constexpr std::size_t kMaxConfigBytes = 1u << 20;  // the longest sensible file is a few KiB

// A device's or a gateway's configuration, with what is wrong in it.
template <typename Settings>
struct LoadedSettings {
  Settings config;  // only to be used when `errors` is empty
  std::vector<Finding> errors;
  std::vector<Finding> warnings;
  std::size_t errors_left_out = 0;
  bool ok() const { return errors.empty(); }

  // One error about the whole file.
  static LoadedSettings failed(int line, const std::string& text) { return {{}, {{line, "", text}}, {}, 0}; }
  void set_findings(const Findings& findings) {
    errors = findings.errors();
    warnings = findings.warnings();
    errors_left_out = findings.left_out();
  }
};
using LoadedConfig = LoadedSettings<Config>;

// Relative paths start at `directory`; if it is empty, at the working directory. Variables come from the environment,
// and an existing spool decides what an unset one means (installation.h).
LoadedConfig parse_config(std::string_view text, const std::string& directory = {});

// Reads `path`; a file that cannot be read, is no regular file, or is above kMaxConfigBytes is one error about the
// whole file. Unlike parse_config(), it fits the spool's default limits to the disk, looks up the sources' ids, and
// leaves check_drop_links() to the caller.
LoadedConfig load_config(const std::string& path);

}  // namespace holdfast
