#include "appliance/base/systemd.h"

#include <syslog.h>
#include <systemd/sd-daemon.h>
#include <systemd/sd-journal.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

namespace holdfast {
namespace {

std::string first_word_of_file(const std::string& path) {
  std::string word;
  std::ifstream(path) >> word;
  return word;
}

bool has_swap_on_disk(const std::string& root) {
  std::ifstream swaps(root + "/proc/swaps");
  std::string line;
  std::getline(swaps, line);  // the titles
  while (std::getline(swaps, line)) {
    const std::filesystem::path device = line.substr(0, line.find_first_of(" \t"));
    if (!device.string().starts_with("/dev/zram")) return true;
    // zram stays in memory, unless it writes back to a device.
    if (first_word_of_file(root + "/sys/block/" + device.filename().string() + "/backing_dev").starts_with('/'))
      return true;
  }
  return false;
}

// The limit of any enclosing control group counts.
bool has_zero_swap_limit(const std::string& root) {
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    if (!line.starts_with("0::/")) continue;
    for (std::filesystem::path group = line.substr(3);; group = group.parent_path()) {
      if (first_word_of_file(root + "/sys/fs/cgroup" + group.string() + "/memory.swap.max") == "0") return true;
      if (!group.has_relative_path()) break;
    }
  }
  return false;
}

}  // namespace

void notify_ready() {
  ::sd_notify(0, "READY=1");
}

void notify_reloading() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  const auto micros = std::chrono::duration_cast<std::chrono::microseconds>(now).count();
  ::sd_notify(0, ("RELOADING=1\nMONOTONIC_USEC=" + std::to_string(micros)).c_str());
}

void notify_stopping() {
  ::sd_notify(0, "STOPPING=1");
}

void notify_watchdog() {
  ::sd_notify(0, "WATCHDOG=1");
}

Nanoseconds watchdog_interval() {
  constexpr Nanoseconds kLongest = std::chrono::seconds(10);
  constexpr int kCallsPerTimeout = 6;
  std::uint64_t micros = 0;
  if (::sd_watchdog_enabled(0, &micros) <= 0) return kLongest;
  return std::min<Nanoseconds>(std::chrono::microseconds(micros) / kCallsPerTimeout, kLongest);
}

void notify_status(const std::string& line) {
  ::sd_notify(0, ("STATUS=" + line).c_str());
}

void notify_extend_timeout(Nanoseconds by) {
  const auto micros = std::chrono::duration_cast<std::chrono::microseconds>(by).count();
  ::sd_notify(0, ("EXTEND_TIMEOUT_USEC=" + std::to_string(micros)).c_str());
}

bool tell_journal(const std::string& line) {
  return ::access("/run/systemd/journal/socket", W_OK) == 0 && ::sd_journal_print(LOG_NOTICE, "%s", line.c_str()) == 0;
}

bool may_swap_to_disk(const std::string& root) {
  return has_swap_on_disk(root) && !has_zero_swap_limit(root);
}

void warn_of_swap(Log& log) {
  if (!may_swap_to_disk("")) return;
  log.warning(
      "messages can reach the disk unencrypted, because swap is on and no MemorySwapMax=0 is in effect; turn swap off "
      "or encrypt it, or use the packaged unit and boot with cgroup_enable=memory");
}

}  // namespace holdfast
