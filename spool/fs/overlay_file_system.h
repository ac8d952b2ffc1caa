// A FileSystem that shows another one, and keeps every change to itself. The lower one is only read, so it may be
// read-only or full. The changes are lost with the overlay.
//
// It differs from a real file system in these ways:
// - Syncs do nothing, and direct reads use the page cache.
// - lock() excludes nobody. The caller must keep writers away from the lower file system.
// - A directory cannot be renamed.
// - A change to a lower file does not show under its other hard links, or in a File that was opened for reading before.
// - space() reports the lower file system. Exceeding a limit of the overlay is `io`.
//
// Threads: any; calls on changed files take turns. Files and directories must not outlive the overlay.
#pragma once

#include <memory>

#include "spool/fs/file_system.h"

namespace holdfast {

struct OverlayLimits {
  // Holds a WAL and its checkpoint, or the rebuilt index of about 100,000 records. Further blocks go to `scratch`.
  std::size_t memory_bytes = std::size_t{32} << 20;
  // Created, opened for writing or removed; up to 400 bytes each. Flushing the default journal needs half of them.
  std::size_t names = 300'000;
};

// `lower` must outlive the overlay. `scratch` may be null.
std::unique_ptr<FileSystem> make_overlay_file_system(FileSystem& lower, std::unique_ptr<File> scratch,
                                                     const OverlayLimits& limits = {});

}  // namespace holdfast
