#include "appliance/service/config/writer_name.h"

#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <iterator>

#include "crypto/key_pair.h"
#include "crypto/text.h"

namespace holdfast {
namespace {

constexpr int kMostWriters = 1000;

// An abstract socket name needs no writable directory, and the kernel frees it when the process dies. The socket never
// listens. Returns 0 or errno.
int claim_name(const Descriptor& socket, const std::string& name) {
  const std::string abstract = "holdfast-writer-" + to_hex(short_digest(as_bytes(name)));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  std::ranges::copy(abstract, std::next(std::begin(address.sun_path)));
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + abstract.size());
  return ::bind(socket.get(), reinterpret_cast<const sockaddr*>(&address), size) == 0 ? 0 : errno;
}

}  // namespace

WriterName::WriterName(const std::string& gateway, const std::string& target)
    : claim_(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
  for (int number = 1; number <= kMostWriters; ++number) {
    text_ = fmt::format("{}-{}", gateway, number);
    const int error = claim_name(claim_, fmt::format("{}/{}", text_, target));
    if (error == 0) return;
    if (error != EADDRINUSE) break;
  }
  text_ = fmt::format("{}-pid{}", gateway, ::getpid());
}

std::string default_gateway_name() {
  constexpr std::size_t kLongestName = 64;
  std::string name = fmt::format("gateway-{}", current_host_name());
  std::ranges::replace_if(name, [](unsigned char c) { return c <= ' ' || c > '~' || c == '/'; }, '_');
  return name.substr(0, kLongestName);
}

std::string current_host_name() {
  utsname system{};
  return ::uname(&system) == 0 ? system.nodename : "";
}

}  // namespace holdfast
