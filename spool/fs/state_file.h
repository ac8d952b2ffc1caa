// The two ways to write a small state file. replace_file() is atomic but needs free space. overwrite_file() works on a
// full disk, but a power loss can tear it, so its format needs a checksum.
//
// Errors are those of FileSystem. Threads: any, but one writer for each file and temporary file.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "spool/fs/file_system.h"

namespace holdfast {

// What is durable when the call has succeeded.
enum class FileSync : std::uint8_t {
  none,              // a power loss may leave any content
  content,           // enough to overwrite a file whose name is durable; a creation or replacement may be undone
  content_and_name,  // the directory is synced too
};

// Writes the temporary file `path` + `suffix`, and renames it to `path`. Readers find the whole old or the whole new
// content, also after an error, and after a power loss unless `sync` is none.
Result<void> replace_file(FileSystem& fs, const std::string& path, ByteView bytes, FileSync sync,
                          std::string_view suffix = ".new");
// For a caller that writes in pieces or sets the owner first. `fill` gets the empty temporary file.
Result<void> replace_file(FileSystem& fs, const std::string& path, const std::function<Result<void>(File&)>& fill,
                          FileSync sync, std::string_view suffix = ".new");

// Writes in place, and creates a missing file. Without `offset`, `bytes` become the whole content. With it, the rest of
// the file stays. It needs free space only if the file grows, or was not created by this function on btrfs.
Result<void> overwrite_file(FileSystem& fs, const std::string& path, ByteView bytes, FileSync sync,
                            std::optional<std::uint64_t> offset = std::nullopt);

// Whether an error of these functions comes from a sync, which must not be repeated (I4).
bool is_failed_sync(const Error& error);
// Marks the error of another sync in the same way.
Error failed_sync(const Error& error);

}  // namespace holdfast
