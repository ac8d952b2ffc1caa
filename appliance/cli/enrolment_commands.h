// `holdfast gateway add`, `remove`, `list`, `pending`, `accept` and `token` (docs/enrolment.md).
#pragma once

#include "appliance/cli/command_tree.h"

namespace holdfast {

void add_enrolment_commands(CommandTree& tree, CLI::App& gateway);

}  // namespace holdfast
