// An HTTP/1.1 server on a thread of its own, with optional TLS. Connections, headers, bodies and slow clients are
// bounded. The server answers violations of those bounds itself, with a JSON error.
//
// Threads: the handlers run on the server's thread and must not block. Respond may be called from any thread.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "appliance/http/listen_address.h"
#include "spool/base/clock.h"
#include "spool/record/envelope.h"

namespace holdfast {

struct ServerRequest {
  std::string method;
  std::string target;  // path and query, still percent-encoded
  std::vector<Header> headers;
  Bytes body;

  // The first value of a header, whose name is compared without regard to case.
  std::optional<std::string_view> header(std::string_view name) const;
  std::string_view path() const;
};

// The server adds Content-Length and Connection, and omits the body for HEAD.
struct ServerResponse {
  int status = 200;
  std::string_view content_type = "application/json";  // a string literal
  std::string body{};
  std::vector<Header> headers{};
};

// {"error": {"code": code, "text": text}}.
ServerResponse error_response(int status, std::string_view code, std::string_view text);

struct ServerOptions {
  ListenAddress listen;
  std::string tls_cert{}, tls_key{};  // PEM files, read again when they change; empty: no TLS
  std::size_t max_connections = 64;   // beyond it, the longest-idle connection is closed, or the new one gets 429
  std::size_t max_header_bytes = std::size_t{16} << 10;    // beyond it: 431
  std::size_t max_body_bytes = 0;                          // beyond it: 413
  std::size_t max_buffered_bytes = std::size_t{16} << 20;  // of all bodies; beyond it: 503, unless it is the only one
  Nanoseconds timeout = std::chrono::seconds(10);  // for a handshake, the headers, or a pause in a body or response
  Nanoseconds idle_timeout = std::chrono::seconds(60);  // between requests
  std::size_t min_bytes_per_second = 256;               // of a body, averaged, after `timeout` has passed
};

// Sends the response to one request. Call it once. Does nothing if the client or the server is gone.
using Respond = std::function<void(ServerResponse)>;

struct ServerHandlers {
  std::function<void(ServerRequest, Respond)> handle;
  // Optional. Sees a request before its body is read, and may refuse it.
  std::function<std::optional<ServerResponse>(const ServerRequest&)> screen{};
  // Optional. Told the status of every response, including those of the server itself.
  std::function<void(int status)> responded{};
};

class HttpServer {
 public:
  // `unavailable`: the address or the TLS files cannot be used.
  static Result<std::unique_ptr<HttpServer>> start(const ServerOptions& options, ServerHandlers handlers);
  // Stops listening, allows up to a second for responses in progress, and closes every connection.
  ~HttpServer();

  // The port that it listens on, which the kernel chooses if the options name port 0.
  std::uint16_t port() const;

  class State;

 private:
  explicit HttpServer(std::shared_ptr<State> state);
  std::shared_ptr<State> state_;
};

// Whether the files hold a certificate and its key.
Result<void> check_server_certificate(const std::string& cert, const std::string& key);

}  // namespace holdfast
