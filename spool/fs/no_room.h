// That there was no room, and when to look again: once some has become free, or after a pause that grows each time that
// was in vain. For a quota shows in no number of the file system, and what is written in vain wears the medium.
//
// Threads: one at a time.
#pragma once

#include <cstdint>
#include <optional>

#include "spool/base/clock.h"
#include "spool/fs/file_system.h"

namespace holdfast {

class NoRoom {
 public:
  NoRoom() = default;
  explicit NoRoom(Nanoseconds longest) : longest_(longest) {}

  void found(const SpaceInfo& space, Nanoseconds now);
  bool still(const SpaceInfo& space, Nanoseconds now);  // nothing is worth a try

 private:
  struct Found {
    std::uint64_t free_bytes = 0, free_inodes = 0;  // the least since
  };
  // What is written in vain may be megabytes: every five minutes it wears no flash.
  const Nanoseconds longest_ = std::chrono::minutes(5);
  std::optional<Found> found_;
  Nanoseconds pause_{0}, again_{0};
};

}  // namespace holdfast
