// `holdfast add`: adds a source, a target, a table or an ignoring route to a device's or a gateway's configuration.
//
// The files that the new text names are synced first, and the configuration is then replaced atomically. So a crash
// leaves the old or the new configuration, and the same call finishes the work. After an error, the configuration and a
// running service are as they were. Threads: the process must have only one. Call init_crypto() first.
#pragma once

#include <string>

#include "appliance/cli/setup/add/add_plan.h"

namespace holdfast {

struct AddReport {
  std::string text;  // for the operator; it contains no secret
  // If this is not empty, nothing was changed. It says why, and `text` has the lines to add by hand.
  std::string obstacle{};
  // If this is not empty, the caller must move the spool's records from the replaced target to this one.
  std::string heir{};
};

// `program` stands for holdfast in printed commands. An `invalid` error means that an option or the file is wrong.
Result<AddReport> add_to_config(const std::string& file, AddOptions options, const std::string& program,
                                const Ask& ask);

}  // namespace holdfast
