// Finds out whether a gateway without its targets can leave unaddressed NATS messages to another gateway. It must not
// do so if there is none, because devices would then get no reply, and could not show the cause.
//
// It connects only while the targets fail. Without the permission to publish to the gateways' subject, it finds nobody.
// Threads: any.
#pragma once

#include <atomic>
#include <memory>
#include <stop_token>
#include <string>
#include <thread>

#include "appliance/base/log.h"
#include "appliance/gateway/transport/gateway_readiness.h"
#include "forwarder/clients/nats/nats_connection.h"

namespace holdfast {

class StandInWatch {
 public:
  // `readiness` and `log` outlive it.
  StandInWatch(NatsOptions server, std::string subject, GatewayInstance own, const GatewayReadiness& readiness,
               Log& log);

  bool has_stand_in() const { return has_stand_in_; }

 private:
  void run(const std::stop_token& stop);
  bool ask(const std::stop_token& stop);

  const NatsOptions server_;
  const std::string subject_;
  const GatewayInstance own_;
  const GatewayReadiness& readiness_;
  Log& log_;
  std::atomic<bool> has_stand_in_ = false, is_denied_ = false;
  std::unique_ptr<NatsConnection> connection_;  // for the thread only
  std::jthread thread_;
};

}  // namespace holdfast
