// Serves requests on a NATS subject, and reconnects for as long as it exists. Until a request has its reply, the sender
// gets an empty message every five seconds.
//
// It subscribes twice. As a member of the gateways' queue group, it takes its share of unaddressed messages. By a plain
// subscription it sees every message, answers roll calls, and takes those that are addressed to it. So devices can
// choose a gateway although they may publish to only one subject.
//
// Threads: any. The handler runs on threads of the client library, which queues without limit, so it must be quick.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "appliance/base/log.h"
#include "appliance/gateway/transport/request_server.h"
#include "appliance/service/config/writer_name.h"
#include "forwarder/bundle/roll_call.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

inline constexpr const char* kGatewayQueueGroup = "holdfast-gateway";

// The name by which devices address this gateway on NATS. Gateways that run at the same time must have different ones,
// even on hosts that were cloned from one image. It stays the same when only the process restarts, so that devices need
// not notice a silence first. Any other change costs each device one resend.
class InstanceName {
 public:
  // `service` is what the gateway listens to. The name is reserved for as long as the object exists.
  explicit InstanceName(const std::string& service);

  GatewayInstance id() const { return id_; }

 private:
  const WriterName slot_;
  GatewayInstance id_;
};

// A sender chooses its reply subject, and must not make the gateway publish into a stream or to the JetStream API.
bool is_inbox_subject(std::string_view subject);

class NatsRequestServer final : public RequestServer {
 public:
  // `readiness` and `log` outlive it.
  NatsRequestServer(NatsOptions server, std::string subject, const GatewayReadiness& readiness, Log& log);
  ~NatsRequestServer() override;

  void start(Handler handler) override;
  void reply(std::uint64_t request, Bytes payload) override;
  bool finish_requests(Nanoseconds limit) override;
  State state() const override;

 private:
  struct Request {
    std::string inbox;
    Nanoseconds heartbeat_at{0};
  };
  struct Reply {
    std::string inbox;
    Bytes payload;
  };

  void run();
  // Returns when the connection ends. Ok means that it must stop.
  Result<void> connect_and_serve();
  Result<void> send_replies(NatsConnection& connection);
  void add_heartbeats(std::vector<Reply>& replies, Nanoseconds now);
  void receive_shared(const NatsMessage& message);
  void receive_broadcast(const NatsMessage& message);
  void take(std::string_view inbox, ByteView message);
  void answer(std::string_view inbox, const RollCall& call);
  void on_subscription_refused();
  void end_connection(std::string why);

  const NatsOptions server_;
  const std::string subject_;
  const InstanceName name_;
  const GatewayReadiness& readiness_;
  Handler handler_;
  Log& log_;
  std::stop_source stop_;
  // Whether the current connection has its plain subscription. Without it, it gets only unaddressed messages.
  std::atomic<bool> is_addressable_ = false;

  mutable std::mutex mutex_;
  std::condition_variable changed_, finished_;
  State state_;
  std::string ended_;  // why the current connection cannot be used; empty while it can
  std::uint64_t last_request_ = 0;
  std::map<std::uint64_t, Request> requests_;
  std::vector<Reply> replies_;
  std::size_t reply_bytes_ = 0;
  std::multimap<Nanoseconds, Reply> answers_;  // to roll calls, by the time when they are due

  std::thread thread_;
};

}  // namespace holdfast
