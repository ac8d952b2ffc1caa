// A small file that several processes change: one at a time reads it and replaces it as a whole. Readers need no lock,
// because the new content is synced and then renamed into place. The owner, mode and access list are kept.
//
// Threads: one per object. Errors name the file and the cause.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "spool/base/result.h"
#include "spool/fs/file_system.h"
#include "spool/fs/posix_file.h"

namespace holdfast {

enum class FileKind : std::uint8_t {
  // Symbolic links are followed. A missing file is created readable for all.
  configuration,
  // No link is followed. A missing file or directory is created private, and root gives it to its parent's
  // owner, so that a command under sudo does not lock the service out.
  state,
  // A state file that is open for appending. The wait for its lock is short.
  log,
};

class LockedFile {
 public:
  // Waits a few seconds for the lock; `unavailable` after that. The lock ends with the object.
  static Result<LockedFile> open(const std::string& path, FileKind kind);

  Result<std::string> read(std::size_t max_bytes) const;
  // At most once. After a power loss the file has its old or its new content.
  Result<void> replace(std::string_view content) const;
  int descriptor() const { return file_.get(); }

 private:
  LockedFile(std::string path, Descriptor file) : path_(std::move(path)), file_(std::move(file)) {}

  std::string path_;
  Descriptor file_;
};

// Reads a state file without the lock. A missing file is empty.
Result<std::string> read_state_file(const std::string& path, std::size_t max_bytes);

// Durably copies as much as it may of the owner, mode and access list. False, with errno, unless that was all.
bool copy_file_access(int from, int to);

// The directory itself may be a symbolic link.
Result<std::unique_ptr<FileSystem>> open_state_directory(const std::string& path);

}  // namespace holdfast
