#include "appliance/gateway/transport/gateway_readiness.h"

#include <utility>

#include "appliance/base/progress.h"

namespace holdfast {
namespace {

// Behind a load balancer, the device returns after this time, and loses about a second if the fault is still there.
constexpr Nanoseconds kDeviceFailureCountsFor = std::chrono::seconds(30);

}  // namespace

void GatewayReadiness::test_targets_with(std::function<bool()> targets_work) {
  const std::lock_guard lock(mutex_);
  targets_work_ = std::move(targets_work);
}

void GatewayReadiness::note_failure(const KeyId& device) {
  if (authenticator_.devices()->find(device) == nullptr) return;
  const Nanoseconds now = Progress::now();
  const std::lock_guard lock(mutex_);
  failing_until_[device] = now + kDeviceFailureCountsFor;
  if (now < sweep_at_) return;
  sweep_at_ = now + kDeviceFailureCountsFor;
  std::erase_if(failing_until_, [now](const auto& entry) { return entry.second <= now; });
}

bool GatewayReadiness::has_targets() const {
  const std::lock_guard lock(mutex_);
  return targets_work_ && targets_work_();
}

Readiness GatewayReadiness::for_device(const KeyId& device, const std::optional<KeyId>& gateway_key) const {
  if (authenticator_.devices()->find(device) == nullptr || (gateway_key && !authenticator_.has_key(*gateway_key)))
    return Readiness::keys_unknown;
  if (!has_targets()) return Readiness::failing;
  const std::lock_guard lock(mutex_);
  const auto found = failing_until_.find(device);
  return found != failing_until_.end() && Progress::now() < found->second ? Readiness::failing : Readiness::ready;
}

}  // namespace holdfast
