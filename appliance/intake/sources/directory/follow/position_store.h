// The files that hold a source's positions and their histories (POSITIONS.md). Errors are those of FileSystem.
//
// Threads: one. The spool's lock keeps other writers away.
#pragma once

#include <string>
#include <vector>

#include "appliance/intake/sources/directory/files/position.h"
#include "spool/fs/file_system.h"

namespace holdfast {

struct StoredPositions {
  std::vector<FilePosition> positions;
  std::size_t damaged = 0;
  std::vector<std::string> leftovers;  // files that no sound position needs
};

class PositionStore {
 public:
  // `state` is the state directory, and outlives this. Does not touch the disk.
  PositionStore(FileSystem& state, const std::string& source_id);

  // Changes nothing.
  Result<StoredPositions> load() const;
  // Durable when it returns. After an error, the disk has the old or the new position, and the call may be repeated.
  Result<void> save(FilePosition& position);
  // Neither is durable. Whatever stays is removed after a later load().
  void remove(const FilePosition& position);
  void remove_leftovers(const StoredPositions& stored);

  // The modification time from which the source reads rotated copies. `not_found`: none is saved, or it is damaged.
  Result<std::int64_t> load_baseline() const;
  Result<void> save_baseline(std::int64_t modified_ns);

  // Moves the full blocks of `recent` to the disk. They count once the position is saved.
  Result<void> write_blocks(FilePosition& position);
  // The same, once they take about a MiB.
  Result<void> limit_recent(FilePosition& position);
  // `corrupt`: it is damaged or missing.
  Result<std::vector<std::uint64_t>> read_block(const FilePosition& position, std::uint64_t block) const;

 private:
  Result<void> prepare_directory();
  std::string position_path(const FilePosition& position) const;
  std::string segment_path(const FilePosition& position, std::uint64_t segment) const;
  std::vector<std::string> paths_of(const FilePosition& position) const;

  FileSystem& state_;
  const std::string source_id_, directory_;
  bool is_prepared_ = false;
};

}  // namespace holdfast
