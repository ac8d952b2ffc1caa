#include "forwarder/net/socket_set.h"

#include <fcntl.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstddef>

namespace holdfast {
namespace {

ino_t socket_inode(int fd) {
  struct stat facts{};
  return ::fstat(fd, &facts) == 0 && S_ISSOCK(facts.st_mode) ? facts.st_ino : 0;
}

}  // namespace

void bound_sending(int fd, std::chrono::milliseconds unacknowledged) {
  constexpr unsigned kUnsent = 32u << 10;  // 1.6 s at 20 KB/s
  const auto limit = static_cast<unsigned>(unacknowledged.count());
  (void)::setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &limit, sizeof limit);
  (void)::setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kUnsent, sizeof kUnsent);
}

bool has_socket_counters() {
  static const bool reported = [] {
    const int probe = ::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (probe < 0) return true;  // a sandbox without a network says nothing about the kernel
    tcp_info info{};
    socklen_t size = sizeof info;
    const bool answered = ::getsockopt(probe, IPPROTO_TCP, TCP_INFO, &info, &size) == 0;
    ::close(probe);
    return answered && size > offsetof(tcp_info, tcpi_segs_in);
  }();
  return reported;
}

SocketSet::~SocketSet() {
  for_each(::close);
}

bool SocketSet::admit_connection(int fd, const PeerAddress& peer) {
  return add(fd) >= 0 && (!outer_ || outer_->admit_connection(fd, peer));
}

int SocketSet::add(int fd) {
  const std::lock_guard lock(mutex_);
  if (sealed_) return -1;
  return sockets_.emplace_back(Socket{fd, ::fcntl(fd, F_DUPFD_CLOEXEC, 0), socket_inode(fd)}).copy;
}

void SocketSet::seal() {
  const std::lock_guard lock(mutex_);
  sealed_ = true;
  std::erase_if(sockets_, [](const Socket& socket) {
    const bool closed = socket_inode(socket.original) != socket.inode;
    if (closed && socket.copy >= 0) ::close(socket.copy);
    return closed;
  });
}

void SocketSet::shut_down() const {
  for_each([](int fd) { (void)::shutdown(fd, SHUT_RDWR); });
}

void SocketSet::abandon() {
  {
    const std::lock_guard lock(mutex_);
    sealed_ = true;
  }
  shut_down();
}

void SocketSet::for_each(const std::function<void(int fd)>& use) const {
  const std::lock_guard lock(mutex_);
  for (const Socket& socket : sockets_) {
    if (socket.copy >= 0) use(socket.copy);
  }
}

SocketCounters SocketSet::counters() const {
  SocketCounters sum;
  for_each([&](int fd) {
    tcp_info info{};
    socklen_t size = sizeof info;
    if (::getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return;
    sum.sent += info.tcpi_bytes_sent;
    sum.acknowledged += info.tcpi_bytes_acked;
    sum.received += info.tcpi_bytes_received;
    sum.segments += info.tcpi_segs_out + info.tcpi_segs_in;
  });
  return sum;
}

bool SocketSet::holds(int fd) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::count(sockets_, socket_inode(fd), &Socket::inode) > 0;
}

bool SocketSet::connected() const {
  bool any = false;
  for_each([&](int fd) {
    sockaddr_storage peer{};
    socklen_t size = sizeof peer;
    any = any || ::getpeername(fd, reinterpret_cast<sockaddr*>(&peer), &size) == 0;
  });
  return any;
}

bool SocketSet::ended() const {
  const std::lock_guard lock(mutex_);
  return !sockets_.empty() && std::ranges::all_of(sockets_, [](const Socket& socket) {
    pollfd hangup{socket.copy, POLLRDHUP, 0};
    return socket.copy < 0 || ::poll(&hangup, 1, 0) != 0;
  });
}

}  // namespace holdfast
