// The address and port of a TCP listener.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "spool/base/result.h"

namespace holdfast {

struct ListenAddress {
  std::string host;  // a numeric IPv4 or IPv6 address in canonical form, without brackets
  std::uint16_t port = 0;

  bool is_loopback() const;
  bool is_wildcard() const;
  // Whether binding one would prevent binding the other.
  bool overlaps(const ListenAddress& other) const;
  // "127.0.0.1:8080", "[::1]:8080".
  std::string text() const;
  // Where a client on this device connects: loopback in place of a wildcard.
  std::string local_text() const;
  bool operator==(const ListenAddress&) const = default;
};

// Accepts "127.0.0.1:8080", "[::1]:8080", "localhost:8080", "8080" (loopback) and ":8080" (every IPv4 address).
std::optional<ListenAddress> parse_listen_address(std::string_view text);
// The TextRule of a `listen` key.
const char* listen_rule(std::string_view text);

// Returns a listening socket, which the caller owns. The error says why the address cannot be used and what to do.
Result<int> open_listener(const ListenAddress& address);
// Like open_listener(), but closes the socket again.
Result<void> can_listen(const ListenAddress& address);

}  // namespace holdfast
