// Commands that write records' data rather than a report: `export` and `show --raw`. Each returns the exit code.
#pragma once

#include <string>

#include "appliance/cli/client/respondent.h"
#include "appliance/cli/client/verbs.h"

namespace holdfast {

// `command` is "spool export" or "quarantine export". Writes one JSON object per line, to standard output if `file` is
// empty or "-". A file is treated as data_output.h describes, and never takes space that the spool needs.
int run_export(const CommonOptions& options, const std::string& command, const Json& arguments,
               const std::string& file);

// `command` is "spool show" or "quarantine show". Writes the payload and nothing else.
int show_raw(const CommonOptions& options, const std::string& command, const Json& arguments);

// Fails if standard output is a file on the spool's disk, and this much more would take space that the spool needs.
Result<void> check_standard_output(Respondent& respondent, std::size_t bytes);

}  // namespace holdfast
