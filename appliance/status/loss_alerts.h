// Which alerts are about data that was dropped or may be lost. Such an alert does not mean that anything is blocked.
#pragma once

#include <algorithm>
#include <array>
#include <string_view>

#include "appliance/base/alert.h"

namespace holdfast {

inline bool is_loss_alert(std::string_view code) {
  constexpr auto kCodes = std::to_array<std::string_view>(
      {"lost", "records_evicted", "records_expired", "target_left_behind", "duplicate_unexpected", "mqtt_session_lost",
       "mqtt_messages_dropped", "source_file_lost"});
  return std::ranges::find(kCodes, code) != kCodes.end();
}

// For an alert of a source. One that has lost messages still accepts new ones, so the device stays ready.
inline bool stops_intake(const Alert& alert) {
  return alert.on_hold && !is_loss_alert(alert.code);
}

}  // namespace holdfast
