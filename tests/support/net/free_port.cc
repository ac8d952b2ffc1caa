#include "tests/support/net/free_port.h"

#include <fmt/format.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdint>
#include <map>
#include <mutex>
#include <utility>

#include "spool/base/check.h"

namespace holdfast {
namespace {

// Below 32768, where the kernel's ephemeral ports begin.
constexpr int kFirstPort = 20'000, kPortsPerBlock = 50, kPortBlocks = 240;

// The socket stays open, so no other process can claim the block until this one ends.
bool claim_port_block(int block) {
  sockaddr_un name{};
  name.sun_family = AF_UNIX;
  fmt::format_to(name.sun_path + 1, "holdfast-test-ports-{}", block);
  const int claim = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (::bind(claim, reinterpret_cast<const sockaddr*>(&name), sizeof name) == 0) return true;
  ::close(claim);
  return false;
}

bool is_unused_port(int port) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  const int probe = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  const bool bound = ::bind(probe, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
  // A child that another thread is starting may hold a copy of the probe for a moment.
  const int on = 1;
  ::setsockopt(probe, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  ::close(probe);
  return bound;
}

ino_t network_of_this_thread() {
  struct stat facts{};
  return ::stat("/proc/thread-self/ns/net", &facts) == 0 ? facts.st_ino : 0;
}

}  // namespace

int free_port() {
  static std::mutex mutex;
  static int blocks_tried = 0;
  // A claim counts only in the network namespace in which it was made.
  static std::map<ino_t, std::pair<int, int>> unused_by_network;
  const std::lock_guard lock(mutex);
  auto& [next, end] = unused_by_network[network_of_this_thread()];
  for (;;) {
    while (next < end) {
      if (const int port = next++; is_unused_port(port)) return port;
    }
    CHECK(blocks_tried < kPortBlocks);
    const int block = (::getpid() + blocks_tried++) % kPortBlocks;
    if (!claim_port_block(block)) continue;
    next = kFirstPort + block * kPortsPerBlock;
    end = next + kPortsPerBlock;
  }
}

}  // namespace holdfast
