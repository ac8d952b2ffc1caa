// The --config option of the commands that read a gateway's configuration, which has a default of its own.
#pragma once

#include "appliance/cli/tree/command_tree.h"

namespace holdfast {

// Call it after CommandTree::add_configured(). HOLDFAST_CONFIG still takes precedence.
void default_to_gateway_config(CLI::App& command);

// The parsed options, with that default applied. If /etc/holdfast/gateway.toml does not exist, the default is the
// caller's own gateway.toml in the current directory, or the only one in a directory just below it. That is where
// `holdfast gateway init DIR` puts it.
CommonOptions gateway_options(CommandTree& tree);

}  // namespace holdfast
