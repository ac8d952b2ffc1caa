#include "appliance/service/watchdog.h"

#include <algorithm>

namespace holdfast {

const LoopSeen* leave_for(std::span<const LoopSeen> loops, Nanoseconds uptime) {
  const bool taking = std::any_of(loops.begin(), loops.end(), [](const LoopSeen& loop) { return loop.takes; });
  const bool spares_targets = taking || uptime < kLeaveForTarget;
  const auto hung = std::find_if(loops.begin(), loops.end(), [&](const LoopSeen& loop) {
    return loop.hangs && loop.kind != LoopKind::source && !(loop.kind == LoopKind::target && spares_targets);
  });
  return hung == loops.end() ? nullptr : &*hung;
}

bool loops_run(std::span<const LoopSeen> loops) {
  return std::ranges::none_of(loops, [](const LoopSeen& loop) {
    return loop.hangs && loop.kind != LoopKind::source && loop.kind != LoopKind::target;
  });
}

}  // namespace holdfast
