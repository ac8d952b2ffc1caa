#include "appliance/cli/tree/command_registry.h"

#include "forwarder/settings/built_features.h"

namespace holdfast {

void add_registered_commands(CommandTree& tree) {
#define HOLDFAST_COMMANDS(function, feature) \
  if constexpr (is_built(#feature)) function(tree);
#include "appliance/cli/tree/commands.def"
#undef HOLDFAST_COMMANDS
}

}  // namespace holdfast
