// The name by which devices address this gateway on NATS. Gateways that run at the same time must have different ones,
// even on hosts that were cloned from one image. It stays the same when only the process restarts, so that devices need
// not notice a silence first. Any other change costs each device one resend.
#pragma once

#include <string>

#include "appliance/service/config/writer_name.h"
#include "forwarder/bundle/roll_call.h"

namespace holdfast {

class InstanceName {
 public:
  // `service` is what the gateway listens to. The name is reserved for as long as the object exists.
  explicit InstanceName(const std::string& service);

  GatewayInstance id() const { return id_; }

 private:
  const WriterName slot_;
  GatewayInstance id_;
};

}  // namespace holdfast
