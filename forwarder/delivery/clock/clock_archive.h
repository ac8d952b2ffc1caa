// The entries that clock.state has had to drop, for as long as the spool keeps delivered records. Each file is a whole
// earlier state, so one is written about every 1,000 boots (spool/FORMAT.md, "Clock state").
// Errors: `io` and `unavailable`. Threads: one at a time. The file system, of the state directory, outlives it.
#pragma once

#include "forwarder/delivery/clock/clock_state.h"
#include "spool/fs/file_system.h"

namespace holdfast {

class ClockArchive {
 public:
  explicit ClockArchive(FileSystem& files) : files_(files) {}

  // Call it before the state loses its oldest fix. It does nothing unless the spool keeps records and has the space.
  Result<void> save_oldest_fix(const ClockState& state);
  // The boot that can date this moment, or null. It is valid until the next call.
  Result<const BootTimes*> find(std::uint64_t spool, RunTime at);

 private:
  struct Entry {
    std::string path;
    std::uint64_t first_run = 0, last_run = 0;
  };
  Result<void> list();
  Result<const ClockState*> load(const Entry& entry);

  FileSystem& files_;
  bool is_listed_ = false, has_directory_ = false;
  std::map<std::uint64_t, Entry, std::greater<>> entries_;  // by number, newest first
  std::map<std::string, ClockState> loaded_;                // by path
};

}  // namespace holdfast
