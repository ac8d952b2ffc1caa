// The directories and secret files that the sources and the target of a plan need.
#pragma once

#include <string>
#include <vector>

#include "appliance/cli/setup/init_plan.h"
#include "appliance/cli/setup/new_files.h"

namespace holdfast {

Result<void> add_directories(const InitPlan& plan, WrittenParts written, NewFiles& files);

// Tokens, logins and a device's keys, in the plan's directory. A file that has the right content already is accepted.
std::vector<std::string> access_file_names(const InitPlan& plan, WrittenParts written);
Result<void> add_access_files(const InitPlan& plan, WrittenParts written, NewFiles& files);

// Writes the plan's key pair to `name`, and its public key to `name`.pub.
Result<void> add_key_pair(const InitPlan& plan, const std::string& name, NewFiles& files);

}  // namespace holdfast
