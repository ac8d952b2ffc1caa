// Requests to a gateway over one NATS connection, and their timeouts (docs/targets/gateway.md, "Wire protocol").
//
// A slow link is not a failure. A request is given up only after it has provably reached the server, and the gateway
// has then been silent about it for the silence limit. Each request has its own reply subject, which is never reused.
//
// Errors are `unavailable`; the link is then of no further use. Threads: abort() from any, the rest from one.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "forwarder/clients/nats/nats_connection.h"
#include "forwarder/net/bounded_call.h"

namespace holdfast {

// Status codes for a request that got no reply.
inline constexpr const char* kNoGateway = "no_gateway";
inline constexpr const char* kGatewayNotPermitted = "gateway_not_permitted";
inline constexpr const char* kGatewayNoAnswer = "gateway_no_answer";

// Outlives a connection. It grows when a timeout may have been caused by a slow link.
struct GatewayPatience {
  int connect_factor = 1;       // multiplies the connect limit
  double transfer_limits = 16;  // the most silence limits that bytes in flight add to a wait
};

class GatewayLink {
 public:
  struct Response {
    std::uint64_t request = 0;
    const char* failure = nullptr;  // one of the codes above; null if there is a reply
    Bytes reply;                    // not authenticated
  };

  // `patience` must outlive the link.
  GatewayLink(std::string subject, Nanoseconds silence_limit, GatewayPatience& patience);
  // Once, before any other call.
  Result<void> connect(NatsOptions options, const std::stop_token& stop);

  bool alive() const { return connection_->alive() && !cannot_subscribe_; }
  std::size_t max_payload() const { return connection_->max_payload(); }
  // Returns the request's number.
  Result<std::uint64_t> send(ByteView message);
  // Waits briefly, and returns the requests that have ended, each once. If nothing has moved for a while, it waits
  // until the server responds, and calls `meanwhile` often. That may send.
  Result<std::vector<Response>> receive(const std::function<void()>& meanwhile);
  // The requests that have ended, without waiting.
  std::vector<Response> take_responses();
  void abort();

 private:
  struct Request {
    std::size_t bytes = 0;
    Moment sent_at;
    std::optional<Moment> reached_at;  // when the server was first known to have it
    Moment heard_at;                   // likewise, or the latest keep-alive
  };

  // These three are called by the client library.
  void on_reply(const NatsMessage& message);
  void on_denied(bool subscription);
  void wake();
  // The caller of these five holds the mutex.
  void note_reached(std::uint64_t last, Moment now);
  void give_up_silent(Moment round_trip_began);
  void finish(std::uint64_t number, const char* failure, ByteView reply = {});
  bool needs_test(Moment now) const;
  double transfer_limits() const;

  Result<void> test_link(const std::function<void()>& meanwhile);

  const std::string subject_;
  const std::string inbox_;  // ends with a dot
  const Nanoseconds silence_limit_;
  GatewayPatience& patience_;
  std::uint64_t last_number_ = 0;
  std::uint64_t bytes_arrived_ = 0;
  std::atomic<bool> cannot_subscribe_ = false;  // only a new connection tries again

  std::mutex mutex_;  // guards the next five
  std::condition_variable changed_;
  std::map<std::uint64_t, Request> requests_;
  std::vector<Response> responses_;
  std::uint64_t replies_ = 0;  // including keep-alives
  Moment moved_at_;            // when a request last came closer to the server

  std::unique_ptr<NatsConnection> connection_;  // last, so that its callbacks end first
};

}  // namespace holdfast
