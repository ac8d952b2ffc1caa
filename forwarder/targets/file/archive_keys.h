// The keys of a closed segment, in a file beside it: what tells, years later, that a record is there already, without
// reading the segment or keeping it in memory. Format: FORMAT.md, "Key index". Threads: one.
#pragma once

#include <string>
#include <vector>

#include "forwarder/targets/file/archive_line.h"
#include "spool/fs/file_system.h"

namespace holdfast {

struct ArchiveKeys {
  std::uint64_t records = 0;
  std::uint64_t first_sequence = 0;
  std::uint64_t last_sequence = 0;
};

// The bytes are synced, the name is not; what had that name is removed.
Result<void> write_archive_keys(FileSystem& fs, const std::string& temporary, std::vector<ArchiveMark> marks);

// `corrupt`: not a file of keys.
Result<ArchiveKeys> read_archive_keys(FileSystem& fs, const std::string& path);

// The content's digest under a key; nothing: the key is not among them.
Result<std::optional<ArchiveDigest>> find_archive_key(FileSystem& fs, const std::string& path, const ArchiveKeys& keys,
                                                      const ArchiveDigest& key);

}  // namespace holdfast
