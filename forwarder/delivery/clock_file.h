// Reads and writes <state_dir>/clock.state. Its two copies are overwritten one after the other, so that a power loss
// tears at most one, and a full disk stops neither. Threads: one at a time. The file system outlives it.
#pragma once

#include "forwarder/delivery/clock_state.h"

namespace holdfast {

inline constexpr const char* kClockFile = "clock.state";

class ClockFile {
 public:
  explicit ClockFile(FileSystem& files) : files_(files) {}

  // Once, first. The result is durable. It is empty if the file is missing or damaged.
  Result<std::optional<ClockState>> load();
  // Durable on success. After a failure, a file that was valid has the old or the new content.
  Result<void> save(Bytes copy);
  // Durable. Fails only with `io`.
  Result<void> remove();

 private:
  Result<void> write(Bytes copy);

  FileSystem& files_;
  std::optional<std::size_t> valid_at_;  // the offset of a valid copy, which is overwritten last
};

}  // namespace holdfast
