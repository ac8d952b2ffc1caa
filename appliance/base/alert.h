// A problem of a device or a gateway, as `status`, the pages, the metrics and the log report it. Values only.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "appliance/base/alert_code.h"
#include "forwarder/code.h"

namespace holdfast {

// From best to worst.
enum class Health : std::uint8_t {
  ok,         // records move, or wait for a reason that the operator configured
  waiting,    // an outage, which ends without work on the device
  attention,  // a fault, which needs a person
};

// For JSON, metric labels and style classes.
inline const char* health_name(Health health) {
  if (health == Health::ok) return "ok";
  return health == Health::waiting ? "waiting" : "attention";
}

// For people.
inline const char* health_text(Health health) {
  return health == Health::attention ? "needs attention" : health_name(health);
}

// The severity of a failure with this target code.
inline Health severity_of(std::string_view code) {
  return is_outage(code) ? Health::waiting : Health::attention;
}

struct Alert {
  AlertCode code;
  std::string about;     // a source, target or uplink; empty for the whole process
  std::string problem;   // begins with the cause
  std::string action{};  // empty if the problem quotes an error with its own remedy, or another alert has the remedy
  Health severity = Health::attention;
  bool on_hold = false;  // something is blocked or lost, so `status` exits with 1; otherwise it is a warning

  std::string text() const { return action.empty() ? problem : problem + "; " + action; }
};

}  // namespace holdfast
