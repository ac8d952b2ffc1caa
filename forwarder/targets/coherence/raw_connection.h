// A non-blocking byte stream to an HTTP/2 server. libcurl resolves the name, passes a proxy and does TLS, and reads the
// TLS files anew for each connection.
//
// Errors are `unavailable`. Threads: one at a time, except for interrupt().
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <string_view>

#include "forwarder/clients/http/http_client.h"

namespace holdfast {

class RawConnection {
 public:
  RawConnection();
  ~RawConnection();
  RawConnection(const RawConnection&) = delete;
  RawConnection& operator=(const RawConnection&) = delete;

  // Only `fault`, `certificate` and `proxy_status` of the response are set. The connection is open if the fault is
  // `none`.
  Result<HttpResponse> open(const HttpClientOptions& options, const std::string& url, const std::string& proxy_login);
  void close();

  struct Transfer {
    std::size_t bytes = 0;  // 0 without a fault: wait, then repeat the call with the same buffer
    HttpFault fault = HttpFault::none;
  };
  // These three need an open connection.
  Transfer send(std::string_view bytes);
  Transfer receive(std::span<char> buffer);
  void wait(bool for_sending, std::chrono::milliseconds limit);

  // Ends an open() or wait() in progress, and makes the next check_interrupt() fail.
  void interrupt();
  Result<void> check_interrupt();

 private:
  struct Handles;
  Result<HttpResponse> connect();

  std::atomic<bool> interrupted_ = false;
  std::mutex mutex_;  // held to replace handles_, and by interrupt()
  std::unique_ptr<Handles> handles_;
};

}  // namespace holdfast
