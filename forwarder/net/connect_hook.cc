#include "forwarder/net/connect_hook.h"

#include <dlfcn.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

namespace holdfast {
namespace {

thread_local const ConnectScope* innermost_scope = nullptr;

bool is_tcp_connect(int fd, const sockaddr* address, socklen_t size) {
  if (address == nullptr || size < sizeof(sa_family_t) || size > sizeof(sockaddr_storage)) return false;
  if (address->sa_family != AF_INET && address->sa_family != AF_INET6) return false;
  int type = 0;
  socklen_t type_size = sizeof type;
  return ::getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &type_size) == 0 && type == SOCK_STREAM;
}

// 0 if the connection is admitted, or else the errno for its caller.
int connect_refusal(int fd, const sockaddr* address, socklen_t size) {
  const auto observer = ConnectScope::current();
  if (!observer || !is_tcp_connect(fd, address, size)) return 0;
  PeerAddress peer;
  std::memcpy(&peer.address, address, size);
  peer.size = size;
  const int earlier = std::exchange(errno, 0);
  const bool admitted = observer->admit_connection(fd, peer);
  const int cause = std::exchange(errno, earlier);
  if (admitted) return 0;
  // Observers need descriptors of their own. A lack of them is no fault of the network.
  return cause == EMFILE || cause == ENFILE ? cause : ENETUNREACH;
}

using ConnectCall = int (*)(int, const sockaddr*, socklen_t);

int connect_system_call(int fd, const sockaddr* address, socklen_t size) {
  return static_cast<int>(::syscall(SYS_connect, fd, address, size));
}

// A static program has no other definition to find.
ConnectCall next_connect() {
  void* next = ::dlsym(RTLD_NEXT, "connect");
  return next == nullptr ? connect_system_call : reinterpret_cast<ConnectCall>(next);
}

}  // namespace

bool connect_hook_is_active() {
  void* found = ::dlsym(RTLD_DEFAULT, "connect");
  // In a static program nothing is found, and the linker has bound every library to the hook.
  return found == nullptr || reinterpret_cast<ConnectCall>(found) == &::connect;
}

ConnectScope::ConnectScope(std::shared_ptr<ConnectObserver> observer)
    : observer_(std::move(observer)), outer_(std::exchange(innermost_scope, this)) {}

ConnectScope::~ConnectScope() {
  innermost_scope = outer_;
}

std::shared_ptr<ConnectObserver> ConnectScope::current() {
  return innermost_scope == nullptr ? nullptr : innermost_scope->observer_;
}

}  // namespace holdfast

extern "C" __attribute__((visibility("default"))) int connect(int fd, const sockaddr* addr, socklen_t len) {
  static const auto next = holdfast::next_connect();
  const int refusal = holdfast::connect_refusal(fd, addr, len);
  if (refusal == 0) return next(fd, addr, len);
  errno = refusal;
  return -1;
}
