// Finds the state of uplinks that were renamed in the configuration, so that a new name neither opens a closed uplink
// nor renews its budget.
#pragma once

#include <map>
#include <span>
#include <string>

#include "forwarder/uplink/uplink_config.h"
#include "spool/fs/file_system.h"

namespace holdfast {

// The former name of each renamed uplink, by its new name. An uplink counts as renamed if it has no state file, and an
// uplink that has left the configuration since the last call does not name another interface. Among several, the same
// interface decides, then the same position. The other uplinks that have left are marked as removed in their files.
std::map<std::string, std::string> find_renamed_uplinks(std::span<const UplinkConfig> uplinks, FileSystem& files);

}  // namespace holdfast
