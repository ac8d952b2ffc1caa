// Finds a large file that `holdfast add --replace` would divide between two targets, so that neither could join it.
#pragma once

#include <string>

#include "appliance/cli/client/verbs.h"
#include "spool/base/result.h"

namespace holdfast {

// The path of a file that its source no longer has, and of which `target` has only some pieces. Empty if there is none,
// or if the configuration is invalid. It asks the service or reads the spool only if a source has released a file.
Result<std::string> find_divided_file(const CommonOptions& options, const std::string& target);

}  // namespace holdfast
