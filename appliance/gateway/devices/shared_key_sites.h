// Notices devices that are enrolled under different sites but have the same site in their idempotency keys, as after
// flashing one image. A target then discards one device's records as duplicates of another's. Threads: any.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "appliance/base/alert.h"
#include "appliance/gateway/devices/authenticator.h"
#include "spool/base/clock.h"

namespace holdfast {

inline constexpr const char* kSharedKeySite = "shared_key_site";

class SharedKeySites {
 public:
  // Some devices send only once a day.
  static constexpr Nanoseconds kRemembered = std::chrono::hours(25);

  void note(const AuthenticBundle& bundle, const DeviceTable& table, Nanoseconds now);
  // One alert for each shared site, for at most ten.
  std::vector<Alert> alerts(Nanoseconds now) const;

 private:
  struct Use {
    std::string key_site;
    bool with_owner = false;  // the device that is enrolled as `key_site` counts too
    Nanoseconds until{0};
  };

  mutable std::mutex mutex_;
  std::map<std::string, Use> uses_;  // by enrolled site
  mutable std::vector<Alert> alerts_;
  mutable Nanoseconds alerts_until_ = Nanoseconds::min();
};

}  // namespace holdfast
