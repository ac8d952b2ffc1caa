#include "tests/support/device_clock.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <ctime>
#include <filesystem>
#include <fstream>

#include "spool/base/check.h"
#include "tests/support/paths.h"

namespace holdfast {
namespace {

Nanoseconds machine_clock(clockid_t id) {
  timespec now{};
  CHECK(::clock_gettime(id, &now) == 0);
  return std::chrono::seconds(now.tv_sec) + Nanoseconds(now.tv_nsec);
}

}  // namespace

// The layout that staged_clock.c reads.
struct DeviceClock::Shared {
  std::atomic<std::int64_t> wall_shift_ns;
  std::atomic<std::int64_t> boot_shift_ns;
  std::atomic<std::int64_t> kernel;
};

DeviceClock::DeviceClock() {
  const int fd = ::open((directory_ / "clock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  CHECK(fd >= 0 && ::ftruncate(fd, sizeof(Shared)) == 0);
  void* mapped = ::mmap(nullptr, sizeof(Shared), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  CHECK(mapped != MAP_FAILED);
  ::close(fd);
  shared_ = static_cast<Shared*>(mapped);
  boot();
}

DeviceClock::~DeviceClock() {
  ::munmap(shared_, sizeof(Shared));
}

void DeviceClock::boot() {
  constexpr std::chrono::seconds kUptime{10};
  std::ofstream(directory_ / "boot_id") << std::ifstream("/proc/sys/kernel/random/uuid").rdbuf();
  shared_->boot_shift_ns = (kUptime - machine_clock(CLOCK_BOOTTIME)).count();
  set(kUptime - machine_clock(CLOCK_REALTIME), Kernel::unsynchronised);
}

void DeviceClock::set(Nanoseconds error, Kernel kernel) {
  shared_->kernel = static_cast<std::int64_t>(Kernel::unsynchronised);
  shared_->wall_shift_ns = error.count();
  shared_->kernel = static_cast<std::int64_t>(kernel);
}

std::vector<std::string> DeviceClock::environment() const {
  const auto library = std::filesystem::path(slow_sync_library()).replace_filename("libstaged_clock.so");
  return {"LD_PRELOAD=" + library.string(), "STAGED_CLOCK=" + directory_ / "clock",
          "STAGED_BOOT_ID=" + directory_ / "boot_id"};
}

std::vector<std::string> DeviceClock::command(const std::vector<std::string>& argv) const {
  std::vector<std::string> words = environment();
  words.insert(words.begin(), "/usr/bin/env");
  words.insert(words.end(), argv.begin(), argv.end());
  return words;
}

}  // namespace holdfast
