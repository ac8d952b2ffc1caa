#include "forwarder/uplink/network.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netpacket/packet.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <memory>
#include <sstream>
#include <vector>

#include "forwarder/net/socket_set.h"
#include "spool/base/clock.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

constexpr std::uint32_t kEthernetHeader = 14;

// Empty for anything but IP. An IPv4 address that is mapped into IPv6 is given as IPv4.
std::string ip_address_text(const sockaddr* address) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (address->sa_family == AF_INET) {
    ::inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in*>(address)->sin_addr, text.data(), text.size());
  } else if (address->sa_family == AF_INET6) {
    const in6_addr& bytes = reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr;
    const bool mapped = IN6_IS_ADDR_V4MAPPED(&bytes);
    ::inet_ntop(mapped ? AF_INET : AF_INET6, &bytes.s6_addr[mapped ? 12 : 0], text.data(), text.size());
  }
  return text.data();
}

struct InterfaceEntry {
  std::string interface;
  std::string address;  // empty in the entry that describes the link
  bool running = false;
  bool ethernet = false;
};

std::vector<InterfaceEntry> interface_entries() {
  std::vector<InterfaceEntry> entries;
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) return entries;
  const std::unique_ptr<ifaddrs, decltype(&::freeifaddrs)> owner(first, &::freeifaddrs);
  for (const ifaddrs* one = first; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr == nullptr) continue;
    const std::string label = one->ifa_name;  // "eth0:1" is an address of eth0
    const bool ethernet = one->ifa_addr->sa_family == AF_PACKET &&
                          reinterpret_cast<const sockaddr_ll*>(one->ifa_addr)->sll_hatype == ARPHRD_ETHER;
    // IFF_RUNNING is set for the operational states "up" and "unknown"; modems and tunnels report the latter.
    entries.push_back({label.substr(0, label.find(':')), ip_address_text(one->ifa_addr),
                       (one->ifa_flags & IFF_RUNNING) != 0, ethernet});
  }
  return entries;
}

class SystemNetwork : public Network {
 public:
  bool is_up(const std::string& interface) const override {
    return std::ranges::any_of(interface_entries(), [&](const InterfaceEntry& entry) {
      const bool link_local = entry.address.starts_with("fe80:") || entry.address.starts_with("169.254.");
      return entry.interface == interface && entry.running && !entry.address.empty() && !link_local;
    });
  }

  // getifaddrs() has only 32-bit counters, and /sys may show another network namespace.
  std::optional<InterfaceCounter> counter(const std::string& interface) const override {
    constexpr std::size_t kReceivedBytes = 0, kSentBytes = 8;  // columns; see proc(5)
    std::ifstream table("/proc/thread-self/net/dev");
    for (std::string line; std::getline(table, line);) {
      const std::size_t begin = line.find_first_not_of(' '), colon = line.find(':');
      if (colon == std::string::npos || line.compare(begin, colon - begin, interface) != 0) continue;
      std::istringstream fields(line.substr(colon + 1));
      std::array<std::uint64_t, kSentBytes + 1> columns{};
      for (std::uint64_t& column : columns) fields >> column;
      const std::uint32_t index = ::if_nametoindex(interface.c_str());
      if (fields && index != 0) return InterfaceCounter{index, columns[kReceivedBytes] + columns[kSentBytes]};
    }
    return std::nullopt;
  }

  // Connecting a UDP socket only looks the route up.
  std::optional<NetworkRoute> route_to(const PeerAddress& peer) const override {
    const Descriptor probe(::socket(peer.address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    sockaddr_storage local{};
    socklen_t size = sizeof local;
    if (!probe || ::connect(probe.get(), reinterpret_cast<const sockaddr*>(&peer.address), peer.size) != 0 ||
        ::getsockname(probe.get(), reinterpret_cast<sockaddr*>(&local), &size) != 0)
      return std::nullopt;
    NetworkRoute route;
    route.source = ip_address_text(reinterpret_cast<const sockaddr*>(&local));
    const std::vector<InterfaceEntry> entries = interface_entries();
    const auto owner = std::ranges::find(entries, route.source, &InterfaceEntry::address);
    if (owner != entries.end()) route.interface = owner->interface;
    for (const InterfaceEntry& entry : entries) {
      if (entry.ethernet && entry.interface == route.interface) route.link_header = kEthernetHeader;
    }
    return route;
  }

  std::string boot_id() const override { return system_boot_id(); }

  bool counts_socket_traffic() const override { return has_socket_counters(); }
};

}  // namespace

const Network& system_network() {
  static const SystemNetwork network;
  return network;
}

}  // namespace holdfast
