// For files that the user names, which are outside any FileSystem. Symbolic links among their directories are followed.
// A function that returns false has set errno.
#pragma once

#include <sys/types.h>

#include "spool/fs/file_system.h"

namespace holdfast {

// "." for a bare name.
std::string directory_of_file(const std::string& path);
Result<std::unique_ptr<FileSystem>> open_directory_of_file(const std::string& path);
bool sync_directory_of_file(const std::string& path);

bool write_to_descriptor(int file, std::string_view bytes);
// Durable, which File::sync() does not promise for an owner. An id of -1 stays as it is.
Result<void> set_owner_and_mode(const std::string& path, uid_t user, gid_t group, mode_t mode);
// `file` must be of the real file system, and keeps the descriptor.
int descriptor_of(File& file);

}  // namespace holdfast
