// How many starts in a row have met a journal of which the medium does not give back much, while it answers elsewhere.
// It may answer there again, so nothing is given up before that has lasted (R81).
//
// Kept as the size of `journal/unread`, durably. Errors as the FileSystem's. Threads: one at a time.
#pragma once

#include "spool/fs/file_system.h"

namespace holdfast {

// With the pause that a service manager makes between two starts, a minute at least.
inline constexpr std::uint64_t kStartsToWait = 60;

Result<std::uint64_t> unread_starts(FileSystem& fs);
// This one, too. A full disk keeps it from being counted.
Result<void> add_unread_start(FileSystem& fs, std::uint64_t earlier);
Result<void> forget_unread_starts(FileSystem& fs);

}  // namespace holdfast
