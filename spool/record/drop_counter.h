// Names under which Spool::dropped_of() counts a device's own dropped records by the targets that lacked them (R241).
// Only a spool with several targets keeps these counts.
#pragma once

#include <string>

namespace holdfast {

// Counts each record that any of the counters below has.
inline constexpr const char* kDroppedForAnyTarget = "target:";

inline std::string dropped_for_target(const std::string& target) {
  return kDroppedForAnyTarget + target;
}

}  // namespace holdfast
