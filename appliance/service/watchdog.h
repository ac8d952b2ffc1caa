// For which loop the process leaves, when one hangs. Pure.
//
// For the upkeep, the watch or a commit at once: nothing else would mend it, and a restart is the best-tested path. A
// target that hangs hangs alone, and is only said to (`status`), until leaving disturbs nobody: no source takes
// anything in, and the process is no younger than kLeaveForTarget. Where it alone could make room in a full spool, that
// is what mends it. A source that hangs outside the spool never ends the process: a restart cannot repair its share.
#pragma once

#include <span>
#include <string_view>

#include "spool/base/clock.h"

namespace holdfast {

enum class LoopKind : std::uint8_t { upkeep, watch, commit, source, target };

struct LoopSeen {
  LoopKind kind;
  std::string_view name;  // of the source or target
  bool hangs = false;
  bool takes = false;  // a source: messages come in
};

inline constexpr Nanoseconds kLeaveForTarget = std::chrono::minutes(15);

// None: the watchdog is fed.
const LoopSeen* leave_for(std::span<const LoopSeen> loops, Nanoseconds uptime);

// For the liveness probe. Sources and targets do not count, so no state of a share or an uplink can fail it.
bool loops_run(std::span<const LoopSeen> loops);

}  // namespace holdfast
