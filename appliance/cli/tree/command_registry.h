// The commands listed in commands.def.
#pragma once

namespace holdfast {

class CommandTree;

#define HOLDFAST_COMMANDS(function, feature) void function(CommandTree& tree);
#include "appliance/cli/tree/commands.def"
#undef HOLDFAST_COMMANDS

// Calls those of the features that this program has.
void add_registered_commands(CommandTree& tree);

}  // namespace holdfast
