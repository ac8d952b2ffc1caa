// The server side of TLS on a socket, as an Asio stream. asio::ssl::stream keeps four buffers of 17 KiB for each
// connection; this one has no buffer while it is idle.
//
// One operation at a time. The thread must block SIGPIPE.
#pragma once

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/ssl/error.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "spool/base/check.h"

namespace holdfast {

class TlsStream {
 public:
  using Socket = boost::asio::ip::tcp::socket;
  // Never called from inside the call that starts the operation. It must keep the stream alive.
  using Done = std::function<void(const boost::system::error_code&, std::size_t bytes)>;

  TlsStream(Socket& socket, SSL_CTX* context) : socket_(socket), session_(SSL_new(context), &SSL_free) {
    CHECK(session_ && SSL_set_fd(session_.get(), socket.native_handle()) == 1);
    boost::system::error_code ignored;
    socket_.non_blocking(true, ignored);
    SSL_set_mode(session_.get(), SSL_MODE_RELEASE_BUFFERS);
    SSL_set_read_ahead(session_.get(), 1);
  }

  void handshake(Done done) {
    run([](SSL* session, std::size_t*) { return SSL_accept(session); }, std::move(done));
  }
  void read_some(boost::asio::mutable_buffer into, Done done) {
    run([into](SSL* session, std::size_t* bytes) { return SSL_read_ex(session, into.data(), into.size(), bytes); },
        std::move(done));
  }
  void write_all(boost::asio::const_buffer from, Done done) {
    run([from](SSL* session, std::size_t* bytes) { return SSL_write_ex(session, from.data(), from.size(), bytes); },
        std::move(done));
  }

  // From the socket, including those of a record that is not yet complete.
  std::uint64_t bytes_received() const { return BIO_number_read(SSL_get_rbio(session_.get())); }

 private:
  template <typename Operation>
  void run(Operation operation, Done done) {
    // The descriptor of a closed socket may belong to another connection by now.
    if (!socket_.is_open()) return complete(std::move(done), boost::asio::error::operation_aborted, 0);
    ERR_clear_error();
    std::size_t bytes = 0;
    const int result = operation(session_.get(), &bytes);
    if (result == 1) return complete(std::move(done), {}, bytes);
    const int cause = SSL_get_error(session_.get(), result);
    if (cause == SSL_ERROR_SSL)
      return complete(std::move(done), {static_cast<int>(ERR_get_error()), boost::asio::error::get_ssl_category()}, 0);
    if (cause != SSL_ERROR_WANT_READ && cause != SSL_ERROR_WANT_WRITE)
      return complete(std::move(done), boost::asio::error::eof, 0);
    socket_.async_wait(cause == SSL_ERROR_WANT_READ ? Socket::wait_read : Socket::wait_write,
                       [this, operation, done = std::move(done)](const boost::system::error_code& failed) mutable {
                         failed ? done(failed, 0) : run(operation, std::move(done));
                       });
  }

  void complete(Done done, const boost::system::error_code& failed, std::size_t bytes) {
    boost::asio::post(socket_.get_executor(), [done = std::move(done), failed, bytes] { done(failed, bytes); });
  }

  Socket& socket_;
  std::unique_ptr<SSL, decltype(&SSL_free)> session_;
};

}  // namespace holdfast
