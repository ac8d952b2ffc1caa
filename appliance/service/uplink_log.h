// Logs when an uplink opens, closes or runs out of budget. Threads: one.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "appliance/base/log.h"
#include "appliance/service/status/appliance_status.h"

namespace holdfast {

class UplinkLog {
 public:
  explicit UplinkLog(Log& log) : log_(log) {}

  // The first call logs the state of every uplink.
  void note(const ApplianceStatus& status);

 private:
  Log& log_;
  std::map<std::string, std::pair<UplinkState, UplinkReason>> logged_;
};

}  // namespace holdfast
