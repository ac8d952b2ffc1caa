// `holdfast init`: creates a key, a configuration and, on request, the missing streams.
//
// It overwrites nothing. After an error, none of its files or directories remain.
#pragma once

#include <string>

#include "appliance/cli/setup/init_plan.h"
#include "appliance/cli/setup/init_streams.h"

namespace holdfast {

// Returns the text for the operator: what was created, and the commands to run next, in which `program` stands for
// holdfast. An `invalid` error means that an option is wrong. Call init_crypto() first.
Result<std::string> initialize(const InitOptions& options, const std::string& program, const Ask& ask);
// `holdfast gateway init`. In kServiceConfigDirectory, root also gives the service's user access to what it creates.
Result<std::string> initialize_gateway(const InitOptions& options, const std::string& program, const Ask& ask);

}  // namespace holdfast
