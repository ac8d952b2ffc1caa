// A state file with two slots of one size, which are overwritten in place, so a full disk does not prevent a save. The
// slot that was synced last is never written to. A power loss can tear the other, so the content needs a checksum.
//
// Errors are those of state_file.h. Threads: one at a time. The file system outlives it.
#pragma once

#include <utility>

#include "spool/fs/state_file.h"

namespace holdfast {

class SlotFile {
 public:
  struct Loaded {
    Bytes slot;         // empty if none is valid
    Result<void> read;  // why a slot could not be read; a bad block only makes it invalid
  };

  SlotFile(FileSystem& files, std::string path, std::size_t slot_bytes)
      : files_(&files), path_(std::move(path)), slot_bytes_(slot_bytes) {}

  const std::string& path() const { return path_; }
  bool has_valid_slot() const { return has_valid_slot_; }
  // If not, the next save allocates or repairs a slot.
  bool is_intact() const { return has_valid_slot_ && is_readable_; }

  // Call it first. It takes the slot with the higher generation, or the second of equals. An invalid slot has 0.
  Loaded load(const std::function<std::uint64_t(ByteView)>& generation_of);
  // Makes the loaded slot durable. A process that was killed may have left it in the page cache.
  Result<void> sync_loaded();
  // `slot` has at most the size of a slot. Without a valid slot, it writes both, and syncs the file and its name.
  Result<void> save(Bytes slot, FileSync sync);
  // Durable. After an error, path() is the name that the file has.
  Result<void> rename(const std::string& path, Rename mode);
  // Durable. Even after an error, the next save writes the file anew.
  Result<void> remove();

 private:
  FileSystem* files_;
  std::string path_;
  std::size_t slot_bytes_, spare_ = 0;
  bool has_valid_slot_ = false, is_readable_ = true;
};

}  // namespace holdfast
