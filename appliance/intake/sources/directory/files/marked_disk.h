// Notices that a directory's disk leaves during a catch-up. Its files then look deleted, although they still wait.
//
// Threads: one.
#pragma once

#include <optional>
#include <string>
#include <utility>

#include "appliance/intake/source.h"
#include "appliance/intake/sources/directory/files/polled_source.h"
#include "spool/fs/file_times.h"

namespace holdfast {

class MarkedDisk {
 public:
  // Both outlive it.
  MarkedDisk(const std::string& directory, const PolledSource::Open& open) : directory_(directory), open_(open) {}

  // Call it when a catch-up begins, before the directory is scanned.
  void mark();
  // Once all marked files are committed, the disk may leave.
  void release() { is_released_ = true; }
  // Call it after each assessment. If the disk has left, returns the answer that replaces it and ends the catch-up.
  std::optional<CatchUp> check();

 private:
  const std::string& directory_;
  const PolledSource::Open& open_;
  std::optional<RootIdentity> root_;  // unset while the directory is missing or empty, as without a card
  bool is_released_ = false;
};

bool has_any_name(FileSystem& fs);

}  // namespace holdfast
