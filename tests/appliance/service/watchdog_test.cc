#include "appliance/service/watchdog.h"

#include <gtest/gtest.h>

#include <vector>

namespace holdfast {
namespace {

using namespace std::chrono_literals;

constexpr LoopSeen kUpkeep{LoopKind::upkeep, ""}, kWatch{LoopKind::watch, ""}, kHub{LoopKind::target, "hub"},
    kQuiet{LoopKind::source, "quiet"}, kBusy{LoopKind::source, "busy", false, true};

constexpr LoopSeen hung(LoopSeen loop) {
  loop.hangs = true;
  return loop;
}

struct Case {
  const char* what;
  std::vector<LoopSeen> loops;
  Nanoseconds uptime;
  const char* leaves_for;  // a name, or the kind of those without; none: it stays
};

std::string text(const LoopSeen* loop) {
  if (loop == nullptr) return "none";
  if (!loop->name.empty()) return std::string(loop->name);
  return loop->kind == LoopKind::upkeep ? "upkeep" : "watch";
}

TEST(Watchdog, LeavesForWhatHangs_ForATargetOnlyWhenThatDisturbsNobody) {
  const std::vector<Case> cases = {
      {"all get on", {kUpkeep, kWatch, kBusy, kHub}, 1h, "none"},
      {"nothing is configured", {kUpkeep, kWatch}, 1h, "none"},
      {"the upkeep hangs", {hung(kUpkeep), kWatch, kBusy, kHub}, 1s, "upkeep"},
      {"the watch hangs", {kUpkeep, hung(kWatch), kBusy, kHub}, 1s, "watch"},
      {"a source hangs", {kUpkeep, kWatch, kBusy, hung(kQuiet), kHub}, 1s, "none"},
      {"a source hangs while it takes", {kUpkeep, kWatch, hung(kBusy), kHub}, 1s, "none"},
      {"the only source hangs", {kUpkeep, kWatch, hung(kQuiet), kHub}, 24h, "none"},
      {"a commit hangs", {kUpkeep, kWatch, kBusy, hung({LoopKind::commit, "quiet"}), kHub}, 1s, "quiet"},
      {"a target hangs, nothing comes in", {kUpkeep, kWatch, kQuiet, hung(kHub)}, 15min, "hub"},
      {"likewise, too soon after the last time", {kUpkeep, kWatch, kQuiet, hung(kHub)}, 15min - 1ns, "none"},
      {"a target hangs, something comes in", {kUpkeep, kWatch, kQuiet, kBusy, hung(kHub)}, 24h, "none"},
      {"a target hangs, and a source", {kUpkeep, kWatch, kBusy, hung(kQuiet), hung(kHub)}, 1s, "none"},
  };
  for (const Case& one : cases) EXPECT_EQ(text(leave_for(one.loops, one.uptime)), one.leaves_for) << one.what;
}

TEST(Liveness, FailsForEveryHungLoopExceptASourceOrATarget) {
  for (const LoopKind kind : {LoopKind::upkeep, LoopKind::watch, LoopKind::commit, LoopKind::source,
                              LoopKind::target}) {
    EXPECT_TRUE(loops_run(std::vector<LoopSeen>{{kind, "", false}}));
    EXPECT_EQ(loops_run(std::vector<LoopSeen>{{kind, "", true}}), kind == LoopKind::source || kind == LoopKind::target);
  }
}

}  // namespace
}  // namespace holdfast
