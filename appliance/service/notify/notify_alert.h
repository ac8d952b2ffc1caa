// The warning about a message or a heartbeat that could not be sent. Pure.
#pragma once

#include <string>

#include "appliance/base/alert.h"

namespace holdfast {

// `what` is "message" or "heartbeat".
inline Alert notify_failed_alert(const std::string& what, const std::string& why, bool is_outage) {
  return {"notify_failed",
          what,
          "a " + what + " of [notify] could not be sent: " + why,
          "check its URL and the network with `holdfast notify test`. It is tried again later",
          is_outage ? Health::waiting : Health::attention,
          false,
          "records are not affected"};
}

}  // namespace holdfast
