// Commands that write records' data rather than a report: `export` and `show --raw`. Each returns the exit code.
#pragma once

#include <string>

#include "appliance/cli/verbs.h"

namespace holdfast {

// `command` is "spool export" or "quarantine export". Writes one JSON object per line, to standard output if `file` is
// empty or "-". A new file gets mode 0600 and is synced; one that already has content is refused.
int run_export(const CommonOptions& options, const std::string& command, const Json& arguments,
               const std::string& file);

// `command` is "spool show" or "quarantine show". Writes the payload and nothing else.
int show_raw(const CommonOptions& options, const std::string& command, const Json& arguments);

}  // namespace holdfast
