// The times of files, for code that handles other programs' files. The spool needs none, so a FileSystem offers them
// only if it also derives from FileTimes. Paths and errors are those of FileSystem.
//
// Threads: any.
#pragma once

#include <cstdint>
#include <string>

#include "spool/fs/file_system.h"

namespace holdfast {

// Shows whether a file has changed between two observations. It is no identity: two files can have the same stamp.
struct PathStamp {
  NameType type = NameType::other;
  std::uint64_t size = 0;
  std::int64_t modified_ns = 0;  // since 1970; a program can set it
  std::int64_t changed_ns = 0;   // of the inode; a rename or a new mode changes it too
  std::uint64_t inode = 0;       // 0: unknown. It is not compared, because FAT and some shares make up new ones
  std::uint64_t links = 0;       // its names, in any directory; not compared either
  std::int64_t born_ns = 0;      // when the inode was created; 0: unknown. Not compared either
  bool operator==(const PathStamp& other) const {
    return type == other.type && size == other.size && modified_ns == other.modified_ns &&
           changed_ns == other.changed_ns;
  }
};

// Equal for two open file systems exactly if they are rooted in the same directory.
struct RootIdentity {
  std::uint64_t device = 0, inode = 0;
  bool operator==(const RootIdentity&) const = default;
};

class FileTimes {
 public:
  virtual ~FileTimes() = default;
  // Times outside the years 1678 to 2261 are moved into that range.
  virtual Result<PathStamp> stamp(const std::string& path) = 0;
  // The file system may round the time. `invalid`: it does not let this user set times.
  virtual Result<void> set_modified(const std::string& path, std::int64_t modified_ns) = 0;
  virtual Result<RootIdentity> root_identity() = 0;
};

// An open file of the real file system also derives from this. It keeps working after the file is renamed or removed.
class OpenFileTimes {
 public:
  virtual ~OpenFileTimes() = default;
  virtual Result<PathStamp> stamp() = 0;
};

// `fs` must offer times, as the real file system does.
inline FileTimes& times_of(FileSystem& fs) {
  auto* times = dynamic_cast<FileTimes*>(&fs);
  CHECK(times != nullptr);
  return *times;
}

}  // namespace holdfast
