#include "appliance/service/web/host_check.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <cstdint>

#include "crypto/text.h"
#include "spool/base/ascii.h"

namespace holdfast {
namespace {

// Used by mDNS and by routers. Nobody can register a name under these.
constexpr std::array<std::string_view, 6> kPrivateDomains{"local",     "lan",      "home",
                                                          "home.arpa", "internal", "localdomain"};

bool is_ip_literal(int family, std::string_view text) {
  in6_addr address{};
  return ::inet_pton(family, std::string(text).c_str(), &address) == 1;
}

bool same_dns_name(std::string_view a, std::string_view b) {
  if (a.ends_with('.')) a.remove_suffix(1);
  if (b.ends_with('.')) b.remove_suffix(1);
  return !a.empty() && equal_ignoring_case(a, b);
}

bool names_device(std::string_view host, std::string_view device_name) {
  const std::string label(device_name.substr(0, device_name.find('.')));
  const auto in_domain = [&](std::string_view domain) {
    return same_dns_name(host, label + '.' + std::string(domain));
  };
  return same_dns_name(host, device_name) || same_dns_name(host, label) ||
         std::ranges::any_of(kPrivateDomains, in_domain);
}

}  // namespace

bool is_own_host(std::string_view header, std::string_view device_name, std::span<const std::string> configured) {
  std::string_view host = header;
  if (const std::size_t colon = host.rfind(':'); colon != std::string_view::npos && !host.ends_with(']')) {
    if (!parse_decimal<std::uint16_t>(host.substr(colon + 1))) return false;
    host = host.substr(0, colon);
  }
  if (host.starts_with('[') && host.ends_with(']')) {
    const std::string_view address = host.substr(1, host.size() - 2);
    return is_ip_literal(AF_INET6, address.substr(0, address.find('%')));  // without a zone
  }
  return is_ip_literal(AF_INET, host) || same_dns_name(host, "localhost") || names_device(host, device_name) ||
         std::ranges::any_of(configured, [&](const std::string& name) { return same_dns_name(host, name); });
}

}  // namespace holdfast
