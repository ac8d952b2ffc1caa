// Holds that end when a gateway's operator enrols the device. Somebody is then waiting to see it work. Pure.
#pragma once

#include <algorithm>
#include <string_view>

#include "forwarder/former_site.h"
#include "forwarder/net/backoff.h"

namespace holdfast {

inline constexpr const char* kDeviceUnknown = "device_unknown";

inline bool awaits_enrolment(std::string_view code) {
  return code == kDeviceUnknown || code == kSiteRefused;
}

// The backoff of a free link after `failures` in a row. Such a hold is tested often for about half an hour.
inline BackoffOptions backoff_for(std::string_view code, std::uint32_t failures, BackoffOptions usual) {
  constexpr std::uint32_t kQuickTests = 360;
  if (awaits_enrolment(code) && failures < kQuickTests)
    usual.cap = std::min<Nanoseconds>(usual.cap, std::chrono::seconds(10));
  return usual;
}

}  // namespace holdfast
