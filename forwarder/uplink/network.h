// What the kernel knows about interfaces and routes. No call sends a packet. Threads: any.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "forwarder/net/connect_hook.h"

namespace holdfast {

struct NetworkRoute {
  std::string interface;
  std::string source;             // the local address, as text
  std::uint32_t link_header = 0;  // bytes that the interface adds to each packet

  bool operator==(const NetworkRoute&) const = default;
};

struct InterfaceCounter {
  std::uint32_t index = 0;  // changes when the interface is recreated
  std::uint64_t bytes = 0;  // both directions
};

class Network {
 public:
  virtual ~Network() = default;
  // Whether the interface is running and has an address that is not link-local.
  virtual bool is_up(const std::string& interface) const = 0;
  // Empty if the interface does not exist.
  virtual std::optional<InterfaceCounter> counter(const std::string& interface) const = 0;
  // Empty if there is no route.
  virtual std::optional<NetworkRoute> route_to(const PeerAddress& peer) const = 0;
  // Changes at every boot. Empty if it is unknown.
  virtual std::string boot_id() const = 0;
  // Whether the traffic of a TCP socket can be read. False before Linux 4.2, and under qemu-user.
  virtual bool counts_socket_traffic() const { return true; }
};

const Network& system_network();

}  // namespace holdfast
