// Decides when a gateway refuses a device's empty bundle, with which the device asks whether an outage has ended. If it
// were confirmed, the device would upload records again, only to hear the same hold.
//
// Threads: any. It has at most one entry for each enrolled device.
#pragma once

#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string_view>

#include "appliance/gateway/devices/authenticator.h"

namespace holdfast {

class ProbeRefusals {
 public:
  void note(const AuthenticBundle& bundle, std::span<const Outcome> outcomes);
  // `outage` is BundleSink::outage_for(). When its cause changes, a probe passes, so that the device learns the new
  // one.
  bool refuses(const KeyId& device, const std::optional<Outcome>& outage);

 private:
  std::mutex mutex_;
  std::map<KeyId, std::string_view> held_;  // the code of the outage; empty until the first refusal
};

}  // namespace holdfast
