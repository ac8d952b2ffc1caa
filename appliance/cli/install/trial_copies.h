// The keys and the state that stay in a trial's directory after `holdfast install` has copied them. They would let
// anyone with that directory read records or act as the device, and no later deletion would reach them.
#pragma once

#include <filesystem>
#include <vector>

#include "appliance/cli/install/service_plan.h"

namespace holdfast {

// The trial's private keys and holdfast's entries of its state directory, if the service has each byte of them on a
// file system that keeps synced data. Otherwise nothing. Call it once the copies are synced, and before the service can
// start.
std::vector<std::filesystem::path> proven_trial_copies(const ServicePlan& plan);

bool have_same_content(const std::filesystem::path& one, const std::filesystem::path& other);

}  // namespace holdfast
