// Requests to a gateway, over any transport: one message out, one reply back.
//
// Errors are `unavailable`; the link is then of no further use. Threads: abort() from any, the rest from one.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "crypto/bytes.h"
#include "forwarder/bundle/roll_call.h"
#include "spool/base/clock.h"
#include "spool/base/result.h"

namespace holdfast {

// Status codes for a request that got no reply.
inline constexpr const char* kNoGateway = "no_gateway";
inline constexpr const char* kGatewayNotPermitted = "gateway_not_permitted";
inline constexpr const char* kGatewayNoAnswer = "gateway_no_answer";
inline constexpr const char* kNotAGateway = "not_a_gateway";
inline constexpr const char* kGatewayForbidden = "gateway_forbidden";
inline constexpr const char* kGatewayUnavailable = "gateway_unavailable";
inline constexpr const char* kRequestTooLarge = "request_too_large";

// Which of the gateways on a NATS subject a device addresses, and when it holds a roll call
// (docs/guides/fleet/gateway-nats.md, "Several gateways").
// It never causes a resend: the forwarder decides that, and pays for it.
// Pure, and outlives a connection. Times are monotonic.
class GatewayChoice {
 public:
  // While it is `none`, messages go unaddressed to any member of the queue group.
  GatewayInstance current() const { return current_; }

  // Before each delivery or probe: whether to choose anew first.
  bool should_choose(bool last_call_failed, Nanoseconds now);
  // Whether to check the current gateway, which has sent nothing since `silent_since` although it has requests.
  bool should_check(Nanoseconds silent_since, Nanoseconds now) const;
  // Answers to earlier roll calls no longer count.
  RollCall begin(RollCall::Purpose purpose, Nanoseconds now);

  // For a reply to the latest roll call. Returns whether the answer has ended it.
  bool note_answer(const RollAnswer& answer, Nanoseconds now);

  // The server says that nobody listens, or that the device may not publish.
  void note_no_gateway();

 private:
  GatewayInstance current_ = GatewayInstance::none;
  std::optional<RollCall::Purpose> open_;  // of the roll call that has no answer yet
  bool has_failed_ = false;                // since the last choice
  bool has_no_gateway_ = false;
  Nanoseconds began_at_{0};
  Nanoseconds pause_{0};                                       // between choices that find no ready gateway
  Nanoseconds after_failure_at_{0}, while_unaddressed_at_{0};  // the earliest times of the next choice
  unsigned needless_checks_ = 0;
  Nanoseconds needless_check_at_{0};
};

// Outlives a connection. It grows when a timeout may have been caused by a slow link.
struct GatewayPatience {
  int connect_factor = 1;              // multiplies the connect limit
  double transfer_limits = 16;         // the most silence limits that bytes in flight add to a wait
  std::size_t max_payload = SIZE_MAX;  // as far as refusals have shown it
  Nanoseconds max_payload_set_at{0};
  GatewayChoice choice;  // over NATS
};

class GatewayLink {
 public:
  struct Response {
    std::uint64_t request = 0;
    const char* failure = nullptr;  // the status code of a hold; null if there is a reply
    Bytes reply;                    // not authenticated
    // The rest describes a failure.
    std::string detail{};
    std::optional<Nanoseconds> retry_after{};
    bool unsent = false;  // the message never left the device
    // The message is larger than max_payload() has become. Its content can go at once in smaller messages.
    bool too_large = false;
  };

  GatewayLink() = default;
  virtual ~GatewayLink() = default;
  GatewayLink(const GatewayLink&) = delete;
  GatewayLink& operator=(const GatewayLink&) = delete;

  // Once, before any other call.
  virtual Result<void> connect(const std::stop_token& stop) = 0;

  // Before each delivery or probe, when no request is open. A link that can tell gateways apart chooses one here.
  virtual void choose_gateway(const Channel& /*channel*/, bool /*last_call_failed*/) {}

  // `make` returns a small message without any effect, with which a link can test whether only large ones are refused.
  virtual void set_probe(const std::function<Bytes()>& /*make*/) {}

  virtual bool alive() const = 0;
  // It can fall with any response.
  virtual std::size_t max_payload() const = 0;
  // Whether the server announced max_payload(). If not, it is a guess, and no reason to reject a record.
  virtual bool max_payload_is_known() const { return true; }
  // Whether an ordinary message would have to wait for a connection.
  virtual bool is_busy() const { return false; }
  // Returns the request's number. An urgent message may overtake others.
  virtual Result<std::uint64_t> send(ByteView message, bool urgent) = 0;
  // Waits briefly, and returns the requests that have ended, each once. If it has to wait longer, it calls `meanwhile`
  // often. That may send.
  virtual Result<std::vector<Response>> receive(const std::function<void()>& meanwhile) = 0;
  // The requests that have ended, without waiting. After an error of receive(): those that never left, as `unsent`.
  virtual std::vector<Response> take_responses() = 0;
  virtual void abort() = 0;
};

}  // namespace holdfast
