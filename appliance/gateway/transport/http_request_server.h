// Serves POST .../v1/bundles/KEY_ID (docs/guides/fleet/gateway.md). If it cannot listen, it keeps trying.
//
// HTTP has no keep-alive replies, so a request that has none after `answer_within` gets its early reply.
#pragma once

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <thread>

#include "appliance/base/http/http_server.h"
#include "appliance/base/log.h"
#include "appliance/gateway/transport/request_server.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

class HttpRequestServer final : public RequestServer {
 public:
  // `readiness` and `log` outlive it.
  HttpRequestServer(GatewayListener listener, SenderCheck senders, const GatewayReadiness& readiness,
                    std::shared_ptr<BodyMemory> uploads, Log& log);
  ~HttpRequestServer() override;

  void start(Handler handler) override;
  void reply(std::uint64_t request, Bytes payload) override;
  void set_early_reply(std::uint64_t request, const EarlyReply& make) override;
  bool finish_requests(Nanoseconds limit) override;
  State state() const override;

 private:
  struct Request {
    KeyId device{};
    Nanoseconds due_at{0};
    Respond respond;
    EarlyReply early{};
  };

  void run();
  std::unique_ptr<HttpServer> listen();
  void send_early_replies();
  void return_freed_memory();
  std::optional<ServerResponse> screen(const ServerRequest& request, ServerClient& client) const;
  void receive(const ServerRequest& request, Respond respond);
  void respond_to(std::uint64_t request, const Bytes& payload);

  const GatewayListener listener_;
  const SenderCheck senders_;
  const GatewayReadiness& readiness_;
  const std::shared_ptr<BodyMemory> uploads_;  // shared with the MemoryBudget
  Log& log_;
  Handler handler_;
  std::size_t peak_bytes_ = 0;  // of `uploads_`, since memory was last returned

  mutable std::mutex mutex_;
  std::condition_variable stop_requested_, finished_;
  bool stopping_ = false;
  State state_;  // `in_progress` includes requests that have had an early reply
  std::uint64_t last_request_ = 0;
  std::map<std::uint64_t, Request> unanswered_;  // in the order of their deadlines
  std::map<KeyId, std::size_t> unanswered_by_;

  std::thread thread_;
};

}  // namespace holdfast
