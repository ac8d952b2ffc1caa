// Only for holdfast-core: the functions that the core declares and the gateway defines. A configuration that would
// lead to most of them is refused when it is loaded.

#include <cstdlib>

#include "appliance/cli/client/gateway_hooks.h"
#include "appliance/service/config/any_config.h"
#include "forwarder/targets/registry.h"

namespace holdfast {

AnyConfig load_gateway_text(const ConfigText& /*text*/, const std::string& /*path*/) {
  return {LoadedConfig::failed(1, "[gateway] " + missing_feature_text("gateway"))};
}

std::vector<ConfiguredPath> read_gateway_paths(const ConfigText& /*text*/) {
  return {};
}

std::optional<std::string> find_gateway_socket(const std::string& /*file*/) {
  return std::nullopt;
}

Result<Json> ask_gateway(const std::string& /*file*/, const std::string& /*socket*/, const std::string& /*command*/) {
  std::abort();
}

int reload_gateway(const CommonOptions& /*options*/, const std::string& /*socket*/) {
  std::abort();
}

int clear_at_gateway(const CommonOptions& /*options*/, const std::string& /*command*/, const Json& /*arguments*/) {
  std::abort();
}

std::size_t check_gateway_files(const AnyConfig& /*loaded*/, Findings& /*findings*/) {
  std::abort();
}

std::function<void()> keep_local_balance(const Config& /*config*/, const std::string& /*file*/, Spool& /*spool*/) {
  std::abort();
}

}  // namespace holdfast
