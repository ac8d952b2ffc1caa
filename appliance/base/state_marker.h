// Tells an installed service's lost state directory from its first start. The usual cause is a data disk that has
// failed to mount, and a new spool beneath it would hide the records and forget the keys of the real one.
//
// Two files are written once, by root: a marker beside the configuration, and kStateInUseFile in the state directory.
// Only their names count. The second is synced first, so a power loss never leaves the marker alone.
// packaging/debian/postinst writes the same files.
#pragma once

#include <sys/types.h>

#include <string>

#include "spool/base/result.h"

namespace holdfast {

inline constexpr const char* kStateMarkerSuffix = ".has-state";  // after the configuration's name
inline constexpr const char* kStateInUseFile = "in-use";

// Creates a missing state directory for that user, but not its parents.
Result<void> mark_state(const std::string& config_file, const std::string& state_dir, uid_t user, gid_t group);

// `unavailable` if the marker exists, and the state directory has neither kStateInUseFile nor a spool, and is not in
// memory. Call it before anything is created there. It changes nothing.
// With `is_custody`, `directory` is a gateway's "custody", and its parent is the state directory.
Result<void> check_state_is_present(const std::string& config_file, const std::string& directory, bool is_custody);

// Whether it is on tmpfs or ramfs. A missing path counts as its nearest directory.
bool is_in_memory(const std::string& path);

}  // namespace holdfast
