#include "tests/support/net/http_connection.h"

#include <fmt/format.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cstdint>

namespace holdfast {

std::string post_request(std::string_view target, std::string_view body, std::string_view headers) {
  return fmt::format("POST {} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n{}\r\n{}", target, body.size(),
                     headers, body);
}

HttpConnection::HttpConnection(int port) : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
  const timeval limit{60, 0};
  ::setsockopt(socket_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  ::setsockopt(socket_, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<std::uint16_t>(port));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  // After a failure, send() and read() fail too.
  (void)::connect(socket_, reinterpret_cast<const sockaddr*>(&address), sizeof address);
}

HttpConnection::~HttpConnection() {
  ::close(socket_);
}

bool HttpConnection::send(std::string_view bytes) const {
  while (!bytes.empty()) {
    const ssize_t sent = ::send(socket_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (sent <= 0) return false;
    bytes.remove_prefix(static_cast<std::size_t>(sent));
  }
  return true;
}

bool HttpConnection::has_input() const {
  pollfd watched{socket_, POLLIN, 0};
  return !input_.empty() || ::poll(&watched, 1, 0) > 0;
}

bool HttpConnection::receive_more() {
  std::array<char, 4096> buffer;
  const ssize_t received = ::recv(socket_, buffer.data(), buffer.size(), 0);
  if (received > 0) input_.append(buffer.data(), static_cast<std::size_t>(received));
  return received > 0;
}

HttpReply HttpConnection::read() {
  constexpr std::string_view kEnd = "\r\n\r\n", kLength = "Content-Length: ", kVersion = "HTTP/1.1 ";
  while (input_.find(kEnd) == std::string::npos) {
    if (!receive_more()) return {};
  }
  HttpReply reply;
  reply.head = input_.substr(0, input_.find(kEnd) + kEnd.size());
  const std::size_t at = reply.head.find(kLength);
  const std::size_t length = at == std::string::npos ? 0 : std::stoul(reply.head.substr(at + kLength.size(), 20));
  while (input_.size() < reply.head.size() + length) {
    if (!receive_more()) return {};
  }
  reply.status = std::stoi(reply.head.substr(kVersion.size(), 3));
  reply.body = input_.substr(reply.head.size(), length);
  input_.erase(0, reply.head.size() + length);
  return reply;
}

}  // namespace holdfast
