#include "tests/support/net/network_link.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <sys/ioctl.h>

#include "spool/base/check.h"

namespace holdfast {
namespace {

// The last bits of the addresses at the two ends.
constexpr int kServerEnd = 1, kClientEnd = 2;

std::string link_mac(int end) {
  return fmt::format("02:00:00:00:00:0{}", end);
}

// The interface exists until the descriptor is closed.
Descriptor open_tun(const NetworkNamespace& space, const std::string& interface) {
  const NetworkNamespace::Scope inside(space);
  Descriptor device(::open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC));
  ifreq request{};
  request.ifr_flags = IFF_TUN | IFF_NO_PI;
  interface.copy(request.ifr_name, IFNAMSIZ - 1);
  CHECK(device && ::ioctl(device.get(), TUNSETIFF, &request) == 0);
  return device;
}

}  // namespace

NetworkLink::NetworkLink(const NetworkNamespace& client, const NetworkNamespace& server, int number,
                         LinkOptions options)
    : client_(client), server_(server), number_(number), options_(std::move(options)) {
  const std::string& name = options_.interface;
  const bool ethernet = options_.medium == LinkMedium::ethernet;
  if (ethernet) {
    create_veth_pair();
  } else {
    forwarder_.emplace(open_tun(client_, name), open_tun(server_, name), options_.shape);
  }
  client_.ip(fmt::format("address add {}/30 dev {}", address(kClientEnd), name));
  server_.ip(fmt::format("address add {}/30 dev {}", address(kServerEnd), name));
  server_.ip(fmt::format("link set {} up", name));
  up();
}

void NetworkLink::create_veth_pair() const {
  const LinkShape& shape = options_.shape;
  CHECK(shape.delay == Nanoseconds(0));
  // With offload, the counters would show one set of headers for up to 64 KiB.
  client_.ip(fmt::format(
      "link add {0} address {1} gso_max_segs 1 type veth peer name {0} address {2} gso_max_segs 1 netns {3}",
      options_.interface, link_mac(kClientEnd), link_mac(kServerEnd), server_.path()));
  if (shape.bytes_per_second == 0) return;
  // A burst of two frames and 5 ms, so that timer jitter does not lower the rate.
  const std::string queue =
      fmt::format("qdisc add dev {} root tbf rate {:.0f}bps burst {:.0f} limit {}", options_.interface,
                  shape.bytes_per_second, 3028 + shape.bytes_per_second / 200, shape.queue_bytes);
  client_.tc(queue);
  server_.tc(queue);
}

void NetworkLink::up() const {
  const std::string& name = options_.interface;
  // Until the client has its route, its kernel would reset an old connection's retransmissions over another link.
  server_.ip(fmt::format("route replace blackhole {}/32", address(kClientEnd)));
  client_.ip(fmt::format("link set {} up", name));
  if (options_.medium == LinkMedium::ethernet) {
    const auto add_neighbour = [&](const NetworkNamespace& space, int end) {
      space.ip(fmt::format("neighbour replace {} lladdr {} dev {} nud permanent", address(end), link_mac(end), name));
    };
    add_neighbour(client_, kServerEnd);
    add_neighbour(server_, kClientEnd);
  }
  client_.ip(fmt::format("route replace default via {} dev {} metric {}", address(kServerEnd), name, options_.metric));
  server_.ip(fmt::format("route delete blackhole {}/32", address(kClientEnd)));
}

void NetworkLink::down() const {
  client_.ip(fmt::format("link set {} down", options_.interface));
}

std::string NetworkLink::address(int end) const {
  return fmt::format("192.0.2.{}", 4 * number_ + end);
}

}  // namespace holdfast
