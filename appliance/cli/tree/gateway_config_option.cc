#include "appliance/cli/tree/gateway_config_option.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <vector>

#include "appliance/cli/setup/init_plan.h"
#include "appliance/service/terminal/console.h"
#include "appliance/service/terminal/terminal_text.h"

namespace holdfast {
namespace {

bool has_config_variable() {
  const char* file = std::getenv("HOLDFAST_CONFIG");
  return file != nullptr && *file != '\0';
}

std::string packaged_gateway_config() {
  return std::string(kServiceConfigDirectory) + '/' + kGatewayConfigFile;
}

std::vector<std::string> nearby_gateway_configs() {
  if (belongs_to_caller(kGatewayConfigFile)) return {kGatewayConfigFile};
  std::vector<std::string> found;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(".", error), end; !error && entry != end; entry.increment(error)) {
    const std::filesystem::path directory = entry->path().filename();
    if (belongs_to_caller(directory) && belongs_to_caller(directory / kGatewayConfigFile))
      found.push_back(directory / kGatewayConfigFile);
  }
  return found;
}

}  // namespace

void default_to_gateway_config(CLI::App& command) {
  if (!has_config_variable()) command.get_option("--config")->default_str(packaged_gateway_config());
}

CommonOptions gateway_options(CommandTree& tree) {
  CommonOptions options = tree.common();
  if (const std::optional<std::string>& named = tree.named_config()) {
    options.config = config_file_at(*named, kGatewayConfigFile, kInitConfigFile);
    return options;
  }
  options.config = packaged_gateway_config();
  if (::access(options.config.c_str(), F_OK) == 0 || errno != ENOENT) return options;
  const std::vector<std::string> nearby = nearby_gateway_configs();
  if (nearby.size() == 1) options.config = nearby.front();
  say(nearby.size() == 1 ? "holdfast: using " + escape_line(options.config)
      : nearby.empty()   ? "holdfast: name the gateway's configuration with -c, or create one: `holdfast gateway init`"
                         : "holdfast: several directories here have a gateway.toml; name one with -c");
  return options;
}

}  // namespace holdfast
