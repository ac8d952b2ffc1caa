// The part of setup_commands.cc that belongs under another command.
#pragma once

#include "appliance/cli/command_tree.h"

namespace holdfast {

void add_gateway_init_command(CommandTree& tree, CLI::App& gateway);

}  // namespace holdfast
