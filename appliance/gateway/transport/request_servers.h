// All the transports of a gateway, with one numbering of their requests. The methods are those of RequestServer.
//
// Threads: any.
#pragma once

#include <memory>
#include <vector>

#include "appliance/base/http/http_server.h"
#include "appliance/base/log.h"
#include "appliance/gateway/transport/gateway_readiness.h"
#include "appliance/gateway/transport/request_server.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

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
