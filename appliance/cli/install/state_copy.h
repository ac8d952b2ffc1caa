// Copies a state directory for another user. The copy keeps hard links, because the records of a pack share one file.
#pragma once

#include <sys/types.h>

#include <filesystem>

#include "spool/base/result.h"

namespace holdfast {

// `to` is an empty directory, and nothing may write to `from` meanwhile. Does not sync. After an error, `to` holds a
// part of the copy.
Result<void> copy_state(const std::filesystem::path& from, const std::filesystem::path& to, uid_t user, gid_t group);

}  // namespace holdfast
