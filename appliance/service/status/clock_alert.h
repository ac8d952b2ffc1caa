// The warning about records that were delivered with a date before 2020. Pure.
#pragma once

#include <optional>
#include <string>

#include "appliance/base/alert.h"
#include "forwarder/delivery/state/forwarder_status.h"

namespace holdfast {

inline std::optional<Alert> clock_alert(const ClockStatus& clock) {
  if (clock.misdated == 0) return std::nullopt;
  return Alert{"clock_unset",
               "",
               "the clock was not set, so " + std::to_string(clock.misdated) +
                   (clock.misdated == 1 ? " delivery" : " deliveries") + " had a time of receipt before 2020",
               "let the device learn the time in every boot, from NTP or a gateway, or raise appliance.clock_wait",
               Health::attention,
               false,
               "no record is lost, but those dates are wrong"};
}

}  // namespace holdfast
