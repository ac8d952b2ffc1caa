// The transports on which a gateway receives messages: one message in, one reply out.
//
// Threads: any. The handler runs on a thread of the transport, so it must be quick.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "appliance/base/alert_code.h"
#include "appliance/base/http/http_server.h"
#include "appliance/base/log.h"
#include "appliance/gateway/devices/authenticator.h"
#include "appliance/service/config/gateway_config.h"
#include "crypto/key_pair.h"
#include "forwarder/bundle/roll_call.h"
#include "spool/base/clock.h"

namespace holdfast {

// Whether this gateway is a good choice for a device's next message. Devices on NATS and load balancers ask, so that
// they can prefer another gateway. It never refuses a message: if no gateway is ready, the device must learn the cause.
//
// Threads: any.
class GatewayReadiness {
 public:
  // `authenticator` outlives it.
  explicit GatewayReadiness(const Authenticator& authenticator) : authenticator_(authenticator) {}

  // The gateway is failing while it has no such test, as when it starts or stops. The former one is no longer called.
  void test_targets_with(std::function<bool()> targets_work);
  // A message of this device was refused, or some of its records have to be sent again. The cause may be one that only
  // this gateway has, such as an outdated line in the devices file.
  void note_failure(const KeyId& device);

  bool has_targets() const;
  // `gateway_key` is the key for which the device encrypts, if that is known.
  Readiness for_device(const KeyId& device, const std::optional<KeyId>& gateway_key = {}) const;

 private:
  const Authenticator& authenticator_;

  mutable std::mutex mutex_;
  std::function<bool()> targets_work_;
  std::map<KeyId, Nanoseconds> failing_until_;  // of enrolled devices only
  Nanoseconds sweep_at_{0};
};

// For a transport that can refuse a message before it has read it.
struct SenderCheck {
  std::function<bool(const KeyId&)> is_enrolled;
  std::function<void(const KeyId&)> note_unknown;  // the transport has refused a message as device_unknown
};

class RequestServer {
 public:
  // Every request must get one call of reply().
  using Handler = std::function<void(std::uint64_t request, ByteView payload)>;
  // Makes a reply from what is known so far. It is called on another thread, possibly while reply() is. If it
  // returns nothing, reply() is about to be called.
  using EarlyReply = std::function<Bytes()>;

  struct State {
    const char* transport = "";
    AlertCode alert{};       // the code for `error`
    bool attempted = false;  // the first attempt to connect or listen is over
    bool receiving = false;
    std::string error;  // why it is not receiving
    std::uint64_t in_progress = 0;
    std::uint64_t ignored = 0;  // messages without an address to reply to
  };

  RequestServer() = default;
  // Sends the replies that it has, if it can. The handler is not called afterwards.
  virtual ~RequestServer() = default;
  RequestServer(const RequestServer&) = delete;
  RequestServer& operator=(const RequestServer&) = delete;

  // Once. The server keeps trying to receive for as long as it exists.
  virtual void start(Handler handler) = 0;
  // Never waits for the network. A reply can be lost; the sender then repeats its request.
  virtual void reply(std::uint64_t request, Bytes payload) = 0;
  // A transport that cannot wait for reply() any longer sends this instead; by default, it says that the gateway is
  // busy. reply() must still be called. Does nothing if it has been.
  virtual void set_early_reply(std::uint64_t /*request*/, const EarlyReply& /*make*/) {}
  // Waits until every request has its reply, at most for `limit`.
  virtual bool finish_requests(Nanoseconds limit) = 0;
  virtual State state() const = 0;
};

// All the transports of a gateway, with one numbering of their requests. The methods are those of RequestServer.
//
// Threads: any.
class RequestServers {
 public:
  // Starts each transport that is configured. `readiness` and `log` outlive it.
  RequestServers(const GatewayConfig& config, const SenderCheck& senders, const GatewayReadiness& readiness,
                 const std::shared_ptr<BodyMemory>& uploads, const RequestServer::Handler& handler, Log& log);

  void reply(std::uint64_t request, Bytes payload);
  void set_early_reply(std::uint64_t request, const RequestServer::EarlyReply& make);
  bool finish_requests(Nanoseconds limit);
  std::vector<RequestServer::State> states() const;

 private:
  // A request's number is its server's own number times the number of servers, plus its index. A handler may reply
  // while its server is being destroyed, so `servers_` must outlive `owned_`.
  std::vector<RequestServer*> servers_;
  std::vector<std::unique_ptr<RequestServer>> owned_;
};

// The sum of several states. It is receiving if any of them is, and has no `transport` or `alert`.
RequestServer::State combined_state(const std::vector<RequestServer::State>& states);

}  // namespace holdfast
