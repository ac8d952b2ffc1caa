// Keeps a target's state in <state_dir>/target-<name>.state, which a gateway and `carry unload` may share.
#pragma once

#include <memory>
#include <string>

#include "forwarder/target_state.h"

namespace holdfast {

// The file's name in the state directory.
std::string target_state_name(const std::string& target);

// Does not touch the disk.
std::shared_ptr<const TargetStateStore> target_state_file(const std::string& state_dir, const std::string& target);

}  // namespace holdfast
