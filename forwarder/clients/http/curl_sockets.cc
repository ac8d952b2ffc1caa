#include "forwarder/clients/http/curl_sockets.h"

#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

namespace holdfast {
namespace {

// -1 if it is unknown.
int queued_bytes(int socket, unsigned long queue) {
  int bytes = 0;
  return ::ioctl(socket, queue, &bytes) == 0 ? bytes : -1;
}

}  // namespace

bool CurlSockets::follow(CURL* easy) {
  CurlOptions to(easy);
  to.set(CURLOPT_OPENSOCKETFUNCTION, &open_socket);
  to.set(CURLOPT_OPENSOCKETDATA, this);
  to.set(CURLOPT_CLOSESOCKETFUNCTION, &close_socket);
  to.set(CURLOPT_CLOSESOCKETDATA, this);
  return to.good();
}

curl_socket_t CurlSockets::open_socket(void* sockets, curlsocktype /*purpose*/, curl_sockaddr* address) {
  const int socket = ::socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
  if (socket < 0) return CURL_SOCKET_BAD;
  static_cast<CurlSockets*>(sockets)->open_.push_back({socket, POLLRDHUP, 0});
  return socket;
}

int CurlSockets::close_socket(void* sockets, curl_socket_t socket) {
  std::erase_if(static_cast<CurlSockets*>(sockets)->open_, [socket](const pollfd& one) { return one.fd == socket; });
  return ::close(socket);
}

void CurlSockets::end_half_closed() {
  if (::poll(open_.data(), open_.size(), 0) <= 0) return;
  for (const pollfd& one : open_) {
    if (one.revents == POLLRDHUP && queued_bytes(one.fd, SIOCINQ) == 0 && queued_bytes(one.fd, SIOCOUTQ) > 0)
      (void)::shutdown(one.fd, SHUT_WR);
  }
}

}  // namespace holdfast
