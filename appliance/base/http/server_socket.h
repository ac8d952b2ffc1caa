// An accepted TCP connection with optional TLS, for a server that has its own event loop. No call blocks, and an idle
// connection holds no buffer.
//
// Threads: one, which has called block_broken_pipe_signal().
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "spool/fs/posix_file.h"

struct ssl_ctx_st;
struct ssl_st;

namespace holdfast {

// Numeric, without the port; "unknown" if the connection has ended.
std::string peer_address(int socket);
// For the calling thread. OpenSSL would raise SIGPIPE when it writes to a connection that has ended.
void block_broken_pipe_signal();

class ServerSocket {
 public:
  // `socket` is non-blocking. `tls` is null for plain TCP. The handshake happens in read().
  ServerSocket(Descriptor socket, ssl_ctx_st* tls);

  // These two return the number of bytes, which is 0 if the socket is not ready. Nothing: that direction has ended.
  std::optional<std::size_t> read(std::span<char> into);
  std::optional<std::size_t> write(std::string_view bytes);

  // Ends the output. read() still returns what arrives, undecrypted if the handshake was not complete.
  void finish();
  // Makes the kernel end the connection within ten minutes if the peer has vanished.
  void probe_when_idle() const;

  bool is_encrypted() const { return session_ != nullptr; }
  bool is_in_handshake() const;
  // Including TLS's own bytes, and those of a record that is not yet complete.
  std::uint64_t bytes_received() const;
  // As it was sent, so it shows which protocol the peer speaks.
  std::optional<std::uint8_t> first_byte() const { return first_byte_; }

 private:
  struct FreeSession {
    void operator()(ssl_st* session) const;
  };
  std::optional<std::size_t> tls_result(int result, std::size_t bytes) const;

  Descriptor socket_;
  std::unique_ptr<ssl_st, FreeSession> session_;
  std::uint64_t plain_bytes_ = 0;
  std::optional<std::uint8_t> first_byte_;
};

}  // namespace holdfast
