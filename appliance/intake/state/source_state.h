// What a source remembers across restarts, apart from its records: a short list of texts.
//
// The file, <state_dir>/source-<id>.state, is replaced by a rename, so a power loss leaves the old or the new list.
// Little-endian: the CRC-32C of the rest, "HFM1", the kind, then the entries. Each text follows its length as a u32.
//
// Threads: one at a time. The spool's lock keeps other processes away.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "appliance/intake/source_type.h"
#include "spool/fs/file_system.h"

namespace holdfast {

inline constexpr std::size_t kMaxSourceStateBytes = std::size_t{16} << 20;  // it is read and written whole

// The file's name in the state directory.
std::string source_state_name(std::string_view source);

class SourceStateFile {
 public:
  // `kind` says what the entries mean, like "mqtt subscriber". Does not touch the disk.
  SourceStateFile(std::string state_dir, std::string_view source, std::string kind)
      : state_dir_(std::move(state_dir)), name_(source_state_name(source)), kind_(std::move(kind)) {}
  // For a simulated disk. `files` is the state directory, and outlives this.
  SourceStateFile(FileSystem& files, std::string_view source, std::string kind)
      : files_(&files), name_(source_state_name(source)), kind_(std::move(kind)) {}

  // Another file of the same source and directory. `suffix` follows the source's id in its name.
  SourceStateFile with_suffix(std::string_view suffix, std::string kind) const {
    SourceStateFile other = *this;
    other.name_.insert(name_.rfind('.'), suffix);
    other.kind_ = std::move(kind);
    return other;
  }

  // Empty if there is no file, or if it is of another kind. `corrupt`: it is damaged.
  Result<std::vector<std::string>> load() const;
  // Durable when it returns. After an error, the file has the old or the new list, and the call may be repeated.
  Result<void> save(const std::vector<std::string>& entries) const;

 private:
  // `not_found` also for a file of another kind.
  Result<std::vector<std::string>> read() const;

  FileSystem* files_ = nullptr;
  std::string state_dir_, name_, kind_;
};

}  // namespace holdfast
