// The parts of the reader that a device's and a gateway's configuration share.
#pragma once

#include <string>
#include <string_view>

#include "appliance/service/config/config_file.h"

namespace holdfast {

inline constexpr const char* kConfigTooLarge = "exceeds the 1 MiB limit for a configuration file";

struct ConfigText {
  std::string text;       // at most one byte beyond the limit
  std::string directory;  // where its relative paths start
};

// The error's text is a finding about the whole file.
Result<ConfigText> read_config_text(const std::string& path);
// As load_config(), for the text of that file.
LoadedConfig load_device_text(const ConfigText& file, const std::string& path);
// Reads no other file. The result may have errors.
Config read_device_keys(const ConfigText& file);

const char* site_rule(std::string_view value);
void read_logging(ConfigTable& in, ApplianceConfig& appliance);
void read_spool(ConfigTable& in, Config& config);
void read_control(ConfigTable& in, ControlConfig& control);
// Uses the site, the state directory and the sources of `config`.
TargetConfig read_target(ConfigTable& in, const Config& config);
RouteConfig read_route(ConfigTable& in);

}  // namespace holdfast
