// Gives back the space of a record directory that has lost most of its names, which ext4 never does by itself (R248).
// The names are linked into a new directory, which is then exchanged with the old one.
// Errors as FileSystem. Threads: one, and nobody may change that directory meanwhile. Readers are not disturbed.
#pragma once

#include "spool/fs/file_system.h"
#include "spool/record/types.h"

namespace holdfast {

// A smaller directory is not worth the syncs.
inline constexpr std::uint64_t kLeastShrunkDirectoryBytes = 16 << 10;

// False: it would not shrink to a quarter, holds a foreign name, or the file system cannot do it. Durable if true.
Result<bool> shrink_directory(FileSystem& fs, Sequence directory);

// Removes what an interrupted shrink_directory() left. Each of those files has its name in the record directory.
Result<void> remove_unfinished_directory(FileSystem& fs);

}  // namespace holdfast
