// Set-up commands that are defined in one file and added to the tree in another.
#pragma once

#include "appliance/cli/command_tree.h"

namespace holdfast {

void add_gateway_init_command(CommandTree& tree, CLI::App& gateway);
void add_install_command(CommandTree& tree);

}  // namespace holdfast
