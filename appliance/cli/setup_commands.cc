// `holdfast init` and `holdfast send`.

#include "appliance/cli/command_tree.h"

namespace holdfast {

void add_setup_commands(CommandTree& /*tree*/) {}

}  // namespace holdfast
