// Interfaces and one route, as a test sets them.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "forwarder/uplink/network.h"

namespace holdfast {

struct FakeNetwork : Network {
  struct Interface {
    bool up = true;
    InterfaceCounter counter{1, 0};
  };
  std::map<std::string, Interface> interfaces;
  std::string route = "eth0";  // the interface that carries everything; empty: there is no route
  int boot = 1;
  bool has_counters = true;

  bool is_up(const std::string& name) const override { return interfaces.contains(name) && interfaces.at(name).up; }
  std::optional<InterfaceCounter> counter(const std::string& name) const override {
    return interfaces.contains(name) ? std::optional(interfaces.at(name).counter) : std::nullopt;
  }
  std::optional<NetworkRoute> route_to(const PeerAddress& /*peer*/) const override {
    return route.empty() ? std::nullopt : std::optional(NetworkRoute{route, "address of " + route, 0});
  }
  std::string boot_id() const override { return std::to_string(boot); }
  bool counts_socket_traffic() const override { return has_counters; }
};

}  // namespace holdfast
