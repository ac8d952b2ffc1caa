#include "appliance/base/http/server_socket.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <signal.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <utility>

#include "spool/base/check.h"

namespace holdfast {
namespace {

void set_socket_option(int socket, int level, int name, int value) {
  ::setsockopt(socket, level, name, &value, sizeof value);
}

std::optional<std::size_t> plain_result(ssize_t result) {
  if (result > 0) return static_cast<std::size_t>(result);
  if (result < 0 && errno == EAGAIN) return 0;
  return std::nullopt;
}

}  // namespace

std::string peer_address(int socket) {
  sockaddr_storage name{};
  socklen_t size = sizeof name;
  if (::getpeername(socket, reinterpret_cast<sockaddr*>(&name), &size) != 0) return "unknown";
  std::array<char, INET6_ADDRSTRLEN> text{};
  if (name.ss_family == AF_INET)
    return ::inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in*>(&name)->sin_addr, text.data(), text.size());
  const in6_addr& address = reinterpret_cast<const sockaddr_in6*>(&name)->sin6_addr;
  if (IN6_IS_ADDR_V4MAPPED(&address)) return ::inet_ntop(AF_INET, &address.s6_addr[12], text.data(), text.size());
  return ::inet_ntop(AF_INET6, &address, text.data(), text.size());
}

void block_broken_pipe_signal() {
  sigset_t broken_pipe;
  ::sigemptyset(&broken_pipe);
  ::sigaddset(&broken_pipe, SIGPIPE);
  ::pthread_sigmask(SIG_BLOCK, &broken_pipe, nullptr);
}

void ServerSocket::FreeSession::operator()(SSL* session) const {
  SSL_free(session);
}

ServerSocket::ServerSocket(Descriptor socket, SSL_CTX* tls) : socket_(std::move(socket)) {
  set_socket_option(socket_.get(), IPPROTO_TCP, TCP_NODELAY, 1);
  if (tls == nullptr) return;
  session_.reset(SSL_new(tls));
  CHECK(session_ && SSL_set_fd(session_.get(), socket_.get()) == 1);
  SSL_set_mode(session_.get(),
               SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_set_options(session_.get(), SSL_OP_IGNORE_UNEXPECTED_EOF);
  SSL_set_read_ahead(session_.get(), 1);
  SSL_set_accept_state(session_.get());
}

std::optional<std::size_t> ServerSocket::read(std::span<char> into) {
  if (!session_) {
    const auto size = plain_result(uninterrupted([&] { return ::recv(socket_.get(), into.data(), into.size(), 0); }));
    plain_bytes_ += size.value_or(0);
    if (!first_byte_ && plain_bytes_ > 0) first_byte_ = static_cast<std::uint8_t>(into.front());
    return size;
  }
  if (std::uint8_t byte = 0; !first_byte_) {
    const auto size = plain_result(uninterrupted([&] { return ::recv(socket_.get(), &byte, 1, MSG_PEEK); }));
    if (size != 1U) return size;
    first_byte_ = byte;
  }
  ERR_clear_error();
  std::size_t bytes = 0;
  const int result = SSL_read_ex(session_.get(), into.data(), into.size(), &bytes);
  return tls_result(result, bytes);
}

std::optional<std::size_t> ServerSocket::write(std::string_view bytes) {
  if (!session_)
    return plain_result(uninterrupted([&] { return ::send(socket_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL); }));
  ERR_clear_error();
  std::size_t written = 0;
  const int result = SSL_write_ex(session_.get(), bytes.data(), bytes.size(), &written);
  return tls_result(result, written);
}

std::optional<std::size_t> ServerSocket::tls_result(int result, std::size_t bytes) const {
  if (result == 1) return bytes;
  const int cause = SSL_get_error(session_.get(), result);
  if (cause == SSL_ERROR_WANT_READ || cause == SSL_ERROR_WANT_WRITE) return 0;
  return std::nullopt;
}

void ServerSocket::finish() {
  if (is_in_handshake()) session_.reset();
  if (session_) SSL_shutdown(session_.get());
  ::shutdown(socket_.get(), SHUT_WR);
}

void ServerSocket::probe_when_idle() const {
  set_socket_option(socket_.get(), SOL_SOCKET, SO_KEEPALIVE, 1);
  set_socket_option(socket_.get(), IPPROTO_TCP, TCP_KEEPIDLE, 300);
  set_socket_option(socket_.get(), IPPROTO_TCP, TCP_KEEPINTVL, 60);
  set_socket_option(socket_.get(), IPPROTO_TCP, TCP_KEEPCNT, 5);
}

bool ServerSocket::is_in_handshake() const {
  return session_ && SSL_is_init_finished(session_.get()) != 1;
}

std::uint64_t ServerSocket::bytes_received() const {
  return session_ ? BIO_number_read(SSL_get_rbio(session_.get())) : plain_bytes_;
}

}  // namespace holdfast
