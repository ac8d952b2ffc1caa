// Carries the memory of a source's DistinctTimes across restarts, in a log (state/FILES.md has the format).
//
// No record is committed with digits that its group could hand out again after a crash or a power loss. Everything else
// is saved as cheaply as possible: messages with different times cause no write until the source stops.
//
// Errors never stop the intake. A log that cannot be written is removed, because a stale one would hand out used
// digits, whereas without one each group begins at another checksum. Threads: one.
#pragma once

#include <cstdint>
#include <string>

#include "forwarder/reading/distinct_times.h"
#include "spool/fs/file_system.h"

namespace holdfast {

class SavedTimes {
 public:
  // Reads the file into the memory, which has only its secret. `files` and `memory` outlive it.
  SavedTimes(FileSystem& files, std::string name, DistinctTimes::Memory& memory);

  // For all readings that were placed since the last call.
  void save_before_commit();
  // The last call. Without it, the next run assumes a crash.
  void close();

 private:
  void write(bool is_closing);

  FileSystem& files_;
  const std::string name_;
  DistinctTimes::Memory& memory_;
  std::uint64_t size_ = 0;  // 0 if the file must be replaced
  bool is_open_ = false;    // it durably says that this run has begun, or has been removed
  bool has_failed_ = false;
};

}  // namespace holdfast
