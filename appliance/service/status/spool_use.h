// How full the spool is, given its limits and the disk that it is on. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "appliance/service/status/appliance_status.h"

namespace holdfast {

// What the spool can grow to: max_bytes, or less on a disk that has no space for that.
inline std::uint64_t capacity_bytes(const ApplianceStatus& status) {
  const SpoolStatus& spool = status.spool;
  if (spool.free_bytes == 0 && !spool.pressure.paused()) return status.max_bytes;  // not measured yet
  const std::uint64_t on_disk = spool.disk_bytes + spool.free_bytes - std::min(spool.free_bytes, status.min_free_bytes);
  return std::min(status.max_bytes, on_disk);
}

// From 0 to 1, of the limit that is nearest to pausing the intake.
inline double spool_fill(const ApplianceStatus& status) {
  const SpoolStatus& spool = status.spool;
  if (spool.pressure.paused()) return 1;
  const auto share = [](std::uint64_t used, std::uint64_t limit) {
    return limit == 0 ? 0.0 : std::min(1.0, static_cast<double>(used) / static_cast<double>(limit));
  };
  // Packed records share an inode. A file system reports no free inodes if it has no limit on them.
  const std::uint64_t inodes =
      std::min(spool.in_files, spool.total_inodes - std::min(spool.total_inodes, spool.free_inodes));
  return std::max({share(spool.disk_bytes, capacity_bytes(status)), share(spool.in_custody, status.max_records),
                   spool.free_inodes == 0 ? 0.0 : share(inodes, inodes + spool.free_inodes)});
}

}  // namespace holdfast
