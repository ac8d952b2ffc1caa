// `holdfast gateway add`, `remove`, `list`, `pending`, `accept` and `token` (docs/guides/fleet/enrolment.md).
#pragma once

#include "appliance/cli/tree/command_tree.h"

namespace holdfast {

void add_enrolment_commands(CommandTree& tree, CLI::App& gateway);

}  // namespace holdfast
