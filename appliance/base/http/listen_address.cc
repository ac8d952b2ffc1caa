#include "appliance/base/http/listen_address.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "crypto/text.h"
#include "spool/base/ascii.h"
#include "spool/fs/posix_file.h"

namespace holdfast {
namespace {

bool is_ipv6(std::string_view host) {
  return host.find(':') != std::string_view::npos;
}

std::optional<std::string> canonical_host(const std::string& host) {
  const int family = is_ipv6(host) ? AF_INET6 : AF_INET;
  in6_addr binary{};
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (::inet_pton(family, host.c_str(), &binary) != 1) return std::nullopt;
  return ::inet_ntop(family, &binary, text.data(), text.size());
}

bool bind_address(int socket, const ListenAddress& address) {
  if (is_ipv6(address.host)) {
    sockaddr_in6 name{};
    name.sin6_family = AF_INET6;
    name.sin6_port = htons(address.port);
    ::inet_pton(AF_INET6, address.host.c_str(), &name.sin6_addr);
    return ::bind(socket, reinterpret_cast<const sockaddr*>(&name), sizeof name) == 0;
  }
  sockaddr_in name{};
  name.sin_family = AF_INET;
  name.sin_port = htons(address.port);
  ::inet_pton(AF_INET, address.host.c_str(), &name.sin_addr);
  return ::bind(socket, reinterpret_cast<const sockaddr*>(&name), sizeof name) == 0;
}

Error listen_error(const ListenAddress& address, int code) {
  const char* remedy = code == EADDRINUSE ? "stop the program that uses the port, or change `listen`"
                       : code == EACCES   ? "set `listen` to a port above 1023"
                                          : "set `listen` to an address of this device";
  return {ErrorKind::unavailable,
          fmt::format("cannot listen on {}: {}; {}", address.text(), std::strerror(code), remedy)};
}

}  // namespace

bool ListenAddress::is_loopback() const {
  return host.starts_with("127.") || host == "::1";
}

bool ListenAddress::is_wildcard() const {
  return host == "0.0.0.0" || host == "::";
}

bool ListenAddress::overlaps(const ListenAddress& other) const {
  if (port != other.port) return false;
  if (host == other.host || host == "::" || other.host == "::") return true;
  return is_ipv6(host) == is_ipv6(other.host) && (is_wildcard() || other.is_wildcard());
}

std::string ListenAddress::text() const {
  return is_ipv6(host) ? fmt::format("[{}]:{}", host, port) : fmt::format("{}:{}", host, port);
}

std::string ListenAddress::local_text() const {
  return is_wildcard() ? ListenAddress{"127.0.0.1", port}.text() : text();
}

std::optional<ListenAddress> parse_listen_address(std::string_view text) {
  while (text.starts_with(' ')) text.remove_prefix(1);
  while (text.ends_with(' ')) text.remove_suffix(1);
  const std::size_t colon = text.rfind(':');
  const bool port_only = colon == std::string_view::npos;
  const auto port = parse_decimal<std::uint16_t>(port_only ? text : text.substr(colon + 1));
  if (!port || *port == 0) return std::nullopt;
  std::string_view host = port_only ? "localhost" : text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) {
    host = host.substr(1, host.size() - 2);
  } else if (is_ipv6(host)) {
    return std::nullopt;
  } else if (equal_ignoring_case(host, "localhost")) {
    host = "127.0.0.1";
  } else if (host.empty() || host == "*") {
    host = "0.0.0.0";
  }
  auto canonical = canonical_host(std::string(host));
  if (!canonical) return std::nullopt;
  return ListenAddress{std::move(*canonical), *port};
}

const char* listen_rule(std::string_view text) {
  if (parse_listen_address(text)) return nullptr;
  return "must be an IP address and a port, like \"127.0.0.1:8080\", \"0.0.0.0:8080\" or \"[::1]:8080\"";
}

Result<int> open_listener(const ListenAddress& address) {
  const bool ipv6 = is_ipv6(address.host);
  Descriptor socket(::socket(ipv6 ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!socket) return listen_error(address, errno);
  const int on = 1, off = 0;
  // Connections that the previous run left in TIME_WAIT must not delay a restart.
  ::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (ipv6) ::setsockopt(socket.get(), IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
  if (!bind_address(socket.get(), address) || ::listen(socket.get(), SOMAXCONN) != 0)
    return listen_error(address, errno);
  return socket.release();
}

Result<void> can_listen(const ListenAddress& address) {
  const auto socket = open_listener(address);
  if (!socket) return socket.error();
  const Descriptor closed(*socket);
  return {};
}

}  // namespace holdfast
