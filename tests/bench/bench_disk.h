// A new disk for one measurement, and the space, inodes and device writes used on it.
#pragma once

#include <cstdint>
#include <string>

#include "tests/bench/figures.h"
#include "tests/support/loop_disk.h"

namespace holdfast {

struct DiskUsage {
  std::uint64_t bytes = 0;
  std::uint64_t inodes = 0;
};

// The allocated blocks of a file or a directory tree. An inode with several names counts once.
DiskUsage allocated_under(const std::string& path);

// What a spool takes whatever its backlog: the journal, and the space that it keeps for settlements.
DiskUsage fixed_usage(const std::string& spool);

// Whether a record or a pack has a name in that spool directory. It is quick even with millions of them.
bool has_record_files(const std::string& spool);

// Writes back the file system that holds the directory.
void sync_file_system(const std::string& directory);

// Syncs, then returns the total written to the device that holds the directory. 0 if there is no block device.
double bytes_written_to_device_of(const std::string& directory);

// A default ext4 on a loop device. Without root it is a directory of the benchmark's own file system, and a warning is
// printed. The contents are removed with it.
class BenchDisk {
 public:
  // `inodes` 0: mkfs.ext4 decides. Below 512 MiB it would choose 1 KiB blocks.
  BenchDisk(const Scale& scale, const std::string& name, unsigned mebibytes, unsigned inodes = 0);
  ~BenchDisk();

  bool is_loop_disk() const { return disk_.mounted(); }
  const std::string& path() const { return path_; }
  // Since construction: by statvfs on a loop disk, otherwise by allocated_under().
  DiskUsage used() const;

 private:
  DiskUsage total_used() const;

  const LoopDisk disk_;
  const std::string path_;
  DiskUsage empty_;
};

}  // namespace holdfast
