// What the daily commands do with a gateway's configuration. The gateway feature defines these functions, or else
// appliance/cli/absent_features.cc does. Without the feature only the first is called, because no such file loads.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "appliance/base/json.h"
#include "appliance/cli/client/verbs.h"
#include "appliance/service/config/any_config.h"
#include "spool/spool.h"

namespace holdfast {

// Nothing unless the file is a gateway's. It may have errors.
std::optional<std::string> find_gateway_socket(const std::string& file);

// The answer to "status" or "target list", also if the gateway is not running. Fails with `invalid` if it is not, and
// the file has errors, which it prints.
Result<Json> ask_gateway(const std::string& file, const std::string& socket, const std::string& command);

// `reload` and `alert clear`. Both return the exit code.
int reload_gateway(const CommonOptions& options, const std::string& socket);
int clear_at_gateway(const CommonOptions& options, const std::string& command, const Json& arguments);

// For `check`: whether the files that the configuration names can be used. Returns the number of enrolled keys.
std::size_t check_gateway_files(const AnyConfig& loaded, Findings& findings);

// Keeps the balance of a hub whose spool a command has opened. Call the result before the spool is closed: it writes
// the balance to the fleet's store.
std::function<void()> keep_local_balance(const Config& config, const std::string& file, Spool& spool);

}  // namespace holdfast
