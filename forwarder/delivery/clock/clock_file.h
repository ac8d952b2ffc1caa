// <state_dir>/clock.state, a SlotFile. Each save writes both slots, so that damage to one cannot bring back an older
// state. Threads: one at a time. The file system outlives it.
#pragma once

#include "forwarder/delivery/clock/clock_state.h"
#include "spool/fs/slot_file.h"

namespace holdfast {

inline constexpr const char* kClockFile = "clock.state";

class ClockFile {
 public:
  explicit ClockFile(FileSystem& files) : slots_(files, kClockFile, kClockCopyBytes) {}

  // Once, first. The result is durable. It is empty if the file is missing or damaged.
  Result<std::optional<ClockState>> load();
  // Durable on success. After a failure, a file that was valid has the old or the new content.
  Result<void> save(Bytes copy);
  // Durable. Fails only with `io`.
  Result<void> remove();

 private:
  SlotFile slots_;
};

}  // namespace holdfast
