// Finds the followed files whose rows release 0.7.0 recognised by a guess that a key has replaced. Changes nothing.
#pragma once

#include "appliance/intake/source_type.h"
#include "appliance/intake/sources/directory/files/directory_options.h"

namespace holdfast {

// An error for each key without which rows that were sent would be sent again.
void check_former_positions(const DirectoryOptions& options, bool states_loggers, const KeyLines& lines,
                            Findings& findings);

}  // namespace holdfast
