// An HTTP/1.1 server on a thread of its own, with optional TLS. Connections, headers, bodies and slow clients are
// bounded. The server answers violations of those bounds itself, with a JSON error.
//
// Threads: the handlers run one at a time, on the server's thread or in serve_until(), and must not block. Respond may
// be called from any thread.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "appliance/base/http/http_message.h"
#include "appliance/base/http/listen_address.h"
#include "spool/base/clock.h"

namespace holdfast {

// For a server that strangers can reach: clients that are slow or silent make way for others, instead of blocking them.
// At max_connections, a new connection ends the one that has been silent for longest, unless the handler has its
// request.
struct Displacement {
  // Unfinished bodies of one ServerClient::name. A further one ends the most silent from the busiest address.
  std::size_t uploads_per_client = 1;
  // A body that does not fit max_buffered_bytes ends the oldest one before it that has taken longer than this.
  Nanoseconds slow_upload = std::chrono::seconds(3);
  // When the handler is short of memory, such bodies are ended until the rest hold no more than this.
  std::size_t bytes_when_short = SIZE_MAX;
};

struct ServerOptions {
  ListenAddress listen;
  std::string tls_cert{}, tls_key{};                     // PEM files, read again when they change; empty: no TLS
  std::size_t max_connections = 64;                      // beyond it: 429
  std::size_t max_header_bytes = std::size_t{16} << 10;  // beyond it: 431
  std::size_t max_body_bytes = 0;                        // beyond it: 413
  // Of all bodies over 16 KiB, counted as they arrive. A body that may be larger than half of this can exceed it,
  // beside at most half of it for the others. A request that does not fit waits for `timeout`, then gets 503.
  std::size_t max_buffered_bytes = std::size_t{16} << 20;
  // For a TLS handshake, the headers, or a pause in a body. Beyond it: 408.
  Nanoseconds timeout = std::chrono::seconds(10);
  Nanoseconds idle_timeout = std::chrono::seconds(60);  // between requests
  std::size_t min_bytes_per_second = 256;               // average over a body, not counting `timeout`
  std::optional<Displacement> displacement{};
  bool handler_drops_body = false;  // a body counts against max_buffered_bytes only until it is handled
};

// Sends the response to one request. Call it once. Does nothing if the client or the server is gone.
using Respond = std::function<void(ServerResponse)>;

// The bytes that count against max_buffered_bytes, shared with a handler that decompresses bodies.
struct BodyMemory {
  std::atomic<std::size_t> received = 0;  // set by the server
  std::atomic<std::size_t> expanded = 0;  // set by the handler, which lowers it before it responds
  std::atomic<bool> is_short = false;     // set by the handler; see Displacement
};

struct ServerClient {
  std::string address;             // numeric, without the port
  std::string name{};              // set by `screen`
  std::size_t max_body_bytes = 0;  // of this request; `screen` may lower it
};

// A request that got an error_response(), or that failed before it could get any response.
struct ServerRefusal {
  ServerClient client;
  std::string_view code;      // valid during the call
  int status = 0;             // 0: no response
  bool carried_data = false;  // see RequestHead::carries_data()
  bool had_authorization = false;
};

struct ServerHandlers {
  std::function<void(ServerRequest, Respond)> handle;
  // Optional. Sees a request before its body is read, and may name its client and refuse it.
  std::function<std::optional<ServerResponse>(const ServerRequest&, ServerClient&)> screen{};
  // Optional. Told the status of every response, including those of the server itself.
  std::function<void(int status)> responded{};
  // Optional. A connection that sends nothing is no refusal.
  std::function<void(const ServerRefusal&)> refused{};
  std::shared_ptr<BodyMemory> memory = std::make_shared<BodyMemory>();
};

class HttpServer {
 public:
  // `unavailable`: the address or the TLS files cannot be used.
  static Result<std::unique_ptr<HttpServer>> start(const ServerOptions& options, ServerHandlers handlers);
  // Stops listening, allows up to a second for responses in progress, and closes every connection.
  ~HttpServer();  // NOLINT(bugprone-exception-escape)

  // The port that it listens on, which the kernel chooses if the options name port 0.
  std::uint16_t port() const;

  // Serves on the calling thread until a handler has made `done` true, or for `limit`. That saves two thread switches
  // per request. The server's own thread continues at resume(), or within 20 ms. Only one thread may call these two.
  void serve_until(const std::function<bool()>& done, Nanoseconds limit);
  void resume();

  class State;

 private:
  explicit HttpServer(std::shared_ptr<State> state);
  std::shared_ptr<State> state_;
};

}  // namespace holdfast
