// The mode and group of the files and directories that a file target creates.
//
// Each is created under a temporary name in the top directory, gets its group and mode there, and is then renamed. So
// no final name ever has other permissions, whatever the umask. No sync is added or moved, and a file gets its
// permissions before its first byte, so the sync of its content covers them. What exists already is not changed.
//
// The packaged units forbid chown(2) and setting the set-group-ID bit. Creating everything in the top directory lets it
// inherit that directory's group without either.
#pragma once

#include <cstdint>
#include <string>

#include "forwarder/settings/config_finding.h"
#include "forwarder/targets/file/file_target.h"

namespace holdfast {

struct FilePermissions {
  std::uint32_t mode = 0600;  // of files
  std::string group{};        // a name or a number; empty: the one that the file system gives

  // Whoever may read the files may enter the directories.
  std::uint32_t directory_mode() const { return mode | (mode & 0444U) >> 2U; }
};

// Like directory_at(path), for the target whose temporary names are those of `writer`. Opening the directory or
// creating something in it fails as `invalid`, with the code `group_refused` or `mode_refused`, if these cannot be
// applied.
OpenDirectory directory_at(std::string path, FilePermissions permissions, std::string writer);

// One of those two codes, or null for any other error.
const char* permissions_code(const Error& error);

// Whether the directory passes on a group that this process cannot compare with the configured one, because its user
// namespace (PrivateUsers=) maps neither. Files then get the directory's group.
bool has_hidden_group(const FileSystem& directory);

// Warns if the directory, as it is, would keep files from getting their group or readers from reaching them.
void check_permissions(const std::string& path, const FilePermissions& permissions, const FileTargetOptions& options,
                       const KeyLines& lines, Findings& findings);

}  // namespace holdfast
