// Requests to a gateway over one NATS connection, and their timeouts (docs/reference/gateway-reference.md).
//
// A slow link is not a failure. A request is given up only after it has provably reached the server, and the gateway
// has then been silent about it for the silence limit. Each request has its own reply subject, which is never reused.
// It is given up sooner if a roll call shows that its gateway is gone and another one is there.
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
#include "forwarder/targets/gateway/gateway_link.h"

namespace holdfast {

class NatsGatewayLink final : public GatewayLink {
 public:
  // `patience` must outlive the link.
  NatsGatewayLink(NatsOptions options, std::string subject, Nanoseconds silence_limit, GatewayPatience& patience);

  Result<void> connect(const std::stop_token& stop) override;
  // Waits briefly for the answer to a roll call. A later one still counts.
  void choose_gateway(const Channel& channel, bool last_call_failed) override;
  bool alive() const override { return connection_->alive() && !cannot_subscribe_; }
  std::size_t max_payload() const override;
  Result<std::uint64_t> send(ByteView message, bool urgent) override;
  // If nothing has moved for a while, it waits until the server responds.
  Result<std::vector<Response>> receive(const std::function<void()>& meanwhile) override;
  std::vector<Response> take_responses() override;
  void abort() override;

 private:
  struct Request {
    std::size_t bytes = 0;
    Moment sent_at;
    std::optional<Moment> reached_at;  // when the server was first known to have it
    Moment heard_at;                   // likewise, or the latest keep-alive
    GatewayInstance to = GatewayInstance::none;
    unsigned keep_alives_across_accounts = 0;
  };

  // These three are called by the client library.
  void on_reply(const NatsMessage& message);
  void on_denied(bool subscription);
  void wake();
  // The caller of these holds the mutex.
  void on_roll_call_reply(const NatsMessage& message, Moment now);
  bool needs_check(Moment now) const;
  void note_reached(std::uint64_t last, Moment now);
  void give_up_silent(Moment round_trip_began);
  void finish(std::uint64_t number, const char* failure, ByteView reply = {});
  bool needs_test(Moment now) const;
  double transfer_limits() const;

  // Releases the lock meanwhile. If it fails, the link is no longer alive.
  void send_roll_call(RollCall::Purpose purpose, std::unique_lock<std::mutex>& lock);
  Result<void> test_link(const std::function<void()>& meanwhile);

  const NatsOptions options_;
  const std::string subject_;
  const std::string inbox_;  // ends with a dot
  const Nanoseconds silence_limit_;
  GatewayPatience& patience_;
  KeyId device_{}, gateway_key_{};
  std::uint64_t last_number_ = 0;  // of requests and roll calls
  std::uint64_t bytes_arrived_ = 0;
  std::atomic<bool> cannot_subscribe_ = false;  // only a new connection tries again

  std::mutex mutex_;  // guards the following members, and the choice in `patience_`
  std::condition_variable changed_;
  std::map<std::uint64_t, Request> requests_;
  std::vector<Response> responses_;
  std::uint64_t replies_ = 0;  // including keep-alives
  Moment moved_at_;            // when a request last came closer to the server
  Moment gateway_heard_at_;
  std::uint64_t roll_call_ = 0;  // the number of the one that waits for its answer

  std::unique_ptr<NatsConnection> connection_;  // last, so that its callbacks end first
};

}  // namespace holdfast
