// A configuration file of any role. It is read once, and says whose it is before it is loaded.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "appliance/base/http/listen_address.h"
#include "appliance/service/config/config_file.h"
#include "appliance/service/config/config_sections.h"

namespace holdfast {

// The names in a configuration directory.
inline constexpr const char* kInitConfigFile = "holdfast.toml";
inline constexpr const char* kGatewayConfigFile = "gateway.toml";

enum class ConfigRole : std::uint8_t {
  device,  // also a file that cannot be read, or is not valid TOML
  hub,     // a gateway with a spool
  stateless_gateway
};

struct GatewayConfig;

// What every role has, and the rest of a gateway's file.
struct AnyConfig : LoadedConfig {
  std::shared_ptr<GatewayConfig> gateway{};  // null for a device
  std::optional<ListenAddress> gateway_listen{};
  KeyLines gateway_lines{};
};

class ConfigFile {
 public:
  explicit ConfigFile(std::string path);

  ConfigRole role() const { return role_; }
  bool is_gateway() const { return role_ != ConfigRole::device; }
  AnyConfig load() const;
  // For commands on a spool. A stateless gateway's file yields an error that says so.
  LoadedConfig load_with_spool() const;

 private:
  const std::string path_;
  const Result<ConfigText> text_;
  ConfigRole role_ = ConfigRole::device;
  int gateway_line_ = 0;
};

// These two are defined by the gateway feature, or else in appliance/cli/absent_features.cc.
AnyConfig load_gateway_text(const ConfigText& text, const std::string& path);
// Claims no writer's name.
std::vector<ConfiguredPath> read_gateway_paths(const ConfigText& text);

}  // namespace holdfast
