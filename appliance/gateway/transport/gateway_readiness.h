// Whether this gateway is a good choice for a device's next message. Devices on NATS and load balancers ask, so that
// they can prefer another gateway. It never refuses a message: if no gateway is ready, the device must learn the cause.
//
// Threads: any.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <optional>

#include "appliance/gateway/devices/authenticator.h"
#include "forwarder/bundle/roll_call.h"

namespace holdfast {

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

}  // namespace holdfast
