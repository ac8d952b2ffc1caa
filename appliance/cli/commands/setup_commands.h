// Set-up commands that are defined in one file and added to the tree in another.
#pragma once

#include "appliance/cli/setup/send.h"
#include "appliance/cli/tree/command_tree.h"

namespace holdfast {

void add_gateway_init_command(CommandTree& tree, CLI::App& gateway);
void add_install_command(CommandTree& tree);
void add_preview_command(CommandTree& tree);
// The arguments that `send` and `preview` share.
void add_message_options(CLI::App& command, SendOptions& options);

}  // namespace holdfast
