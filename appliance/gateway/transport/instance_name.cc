#include "appliance/gateway/transport/instance_name.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <ctime>

namespace holdfast {
namespace {

// In milliseconds since 1970. The packaged unit hides /proc/sys, which has the boot's id.
std::int64_t boot_time() {
  const auto read = [](clockid_t clock) {
    timespec time{};
    (void)::clock_gettime(clock, &time);
    return std::chrono::seconds(time.tv_sec) + Nanoseconds(time.tv_nsec);
  };
  // A pause between the two readings can only make the result later.
  constexpr int kReadings = 3;
  Nanoseconds earliest = Nanoseconds::max();
  for (int reading = 0; reading < kReadings; ++reading) {
    const Nanoseconds uptime = read(CLOCK_BOOTTIME);
    earliest = std::min(earliest, read(CLOCK_REALTIME) - uptime);
  }
  return std::chrono::floor<std::chrono::milliseconds>(earliest).count();
}

}  // namespace

// A slot is unique only within one network namespace of one running kernel.
InstanceName::InstanceName(const std::string& service) : slot_(default_gateway_name(), service) {
  struct stat network{};
  std::string origin = fmt::format("{} {} {} ", slot_.text(), service, boot_time());
  if (::stat("/proc/self/ns/net", &network) == 0) {
    origin += std::to_string(network.st_ino);
  } else {
    origin += to_hex(fresh_nonce());
  }
  id_ = GatewayInstance{std::max(load_le<std::uint32_t>(short_digest(as_bytes(origin)).data()), 1U)};
}

}  // namespace holdfast
