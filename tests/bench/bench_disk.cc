#include "tests/bench/bench_disk.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <unordered_set>
#include <utility>

#include "spool/base/check.h"
#include "spool/fs/reserve.h"
#include "spool/sqlite/database.h"
#include "tests/support/remove_tree.h"

namespace holdfast {
namespace {

constexpr std::uint64_t kSectorBytes = 512;

}  // namespace

DiskUsage allocated_under(const std::string& path) {
  std::unordered_set<ino_t> inodes;
  std::uint64_t bytes = 0;
  const auto add = [&](const std::filesystem::path& name) {
    struct stat info{};
    CHECK(::lstat(name.c_str(), &info) == 0);
    if (inodes.insert(info.st_ino).second) bytes += static_cast<std::uint64_t>(info.st_blocks) * kSectorBytes;
  };
  add(path);
  if (std::filesystem::is_directory(path)) {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(path)) add(entry.path());
  }
  return {bytes, inodes.size()};
}

DiskUsage fixed_usage(const std::string& spool) {
  DiskUsage usage = allocated_under(spool + "/journal");
  const DiskUsage reserve = allocated_under(spool + "/" + kReservePath);
  usage.bytes += reserve.bytes;
  usage.inodes += reserve.inodes;
  const std::string index = spool + "/index.sqlite3";
  const std::uint64_t spare =
      allocated_under(index).bytes + allocated_under(index + "-wal").bytes - std::filesystem::file_size(index);
  usage.bytes += std::min(kSpareBytes, spare);
  return usage;
}

bool has_record_files(const std::string& spool) {
  return std::ranges::any_of(std::filesystem::directory_iterator(spool + "/records"), [](const auto& directory) {
    std::error_code removed;
    return !std::filesystem::is_empty(directory, removed);
  });
}

void sync_file_system(const std::string& directory) {
  const int descriptor = ::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  CHECK(descriptor >= 0);
  CHECK(::syncfs(descriptor) == 0);
  ::close(descriptor);
}

// Documentation/block/stat.rst: field 7 counts the sectors written.
double bytes_written_to_device_of(const std::string& directory) {
  sync_file_system(directory);
  struct stat info{};
  CHECK(::stat(directory.c_str(), &info) == 0);
  std::ifstream stat(fmt::format("/sys/dev/block/{}:{}/stat", major(info.st_dev), minor(info.st_dev)));
  std::uint64_t field = 0;
  for (int i = 0; i < 7; ++i) stat >> field;
  return static_cast<double>(field * kSectorBytes);
}

BenchDisk::BenchDisk(const Scale& scale, const std::string& name, unsigned mebibytes, unsigned inodes)
    : disk_(scale.directory + "/" + name + ".image", mebibytes, inodes),
      path_((disk_.mounted() ? disk_.path() : scale.directory) + "/" + name) {
  static bool warned = false;
  if (!is_loop_disk() && !std::exchange(warned, true)) {
    std::fprintf(stderr, "no loop disk, so device writes include those of other programs: %s\n",
                 disk_.trouble().c_str());
  }
  std::filesystem::create_directories(path_);
  // The previous measurement's writes and removals must not slow this one.
  sync_file_system(scale.directory);
  empty_ = total_used();
}

BenchDisk::~BenchDisk() {
  if (!is_loop_disk()) remove_tree(path_);
}

DiskUsage BenchDisk::used() const {
  const DiskUsage now = total_used();
  return {now.bytes - empty_.bytes, now.inodes - empty_.inodes};
}

DiskUsage BenchDisk::total_used() const {
  sync_file_system(path_);
  if (!is_loop_disk()) return allocated_under(path_);
  struct statvfs counts{};
  CHECK(::statvfs(path_.c_str(), &counts) == 0);
  return {std::uint64_t{counts.f_blocks - counts.f_bfree} * counts.f_frsize, counts.f_files - counts.f_ffree};
}

}  // namespace holdfast
