// Keeps a running gateway's keys and devices file current, and logs each reading.
//
// Threads: any.
#pragma once

#include <mutex>
#include <string>

#include "appliance/base/log.h"
#include "appliance/gateway/devices/authenticator.h"
#include "appliance/service/config/gateway_config.h"

namespace holdfast {

class GatewayFiles {
 public:
  // `authenticator` has read the files of `config`. It and `log` outlive this object.
  GatewayFiles(const GatewayConfig& config, Authenticator& authenticator, Log& log);

  // As in Authenticator. Unless `now` is set, refresh() does not wait for another thread's call.
  void refresh(bool now);
  Result<void> use(const GatewayConfig& config);

 private:
  void log_devices();

  Authenticator& authenticator_;
  Log& log_;
  std::mutex mutex_;  // guards changes to authenticator_, and devices_file_
  std::string devices_file_;
};

}  // namespace holdfast
