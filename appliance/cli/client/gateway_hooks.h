// `status`, `target list` and `reload` with a gateway's configuration. They ask the gateway through its control socket.
#pragma once

#include <optional>
#include <string>

#include "appliance/base/json.h"
#include "appliance/cli/client/verbs.h"
#include "appliance/config/gateway_config.h"
#include "spool/base/result.h"

namespace holdfast {

// Prints the errors. It claims no writer's name, which a starting gateway may be about to take.
std::optional<GatewayConfig> config_of_stopped_gateway(const std::string& file);

// Nothing unless the file is a gateway's. It may have errors.
std::optional<std::string> find_gateway_socket(const std::string& file);

// The answer to "status" or "target list", also if the gateway is not running. Fails with `invalid` if it is not, and
// the file has errors, which it prints.
Result<Json> ask_gateway(const std::string& file, const std::string& socket, const std::string& command);

// Both return the exit code. The second also prints a device's answer.
int reload_gateway(const CommonOptions& options, const std::string& socket);
int print_reload_answer(const CommonOptions& options, const Result<Json>& answer);

}  // namespace holdfast
