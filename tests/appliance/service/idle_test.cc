// What lets the threads of an idle service sleep, and what wakes them.
#include <gtest/gtest.h>

#include <atomic>

#include "appliance/base/progress.h"
#include "appliance/base/worker.h"
#include "appliance/service/deliveries.h"
#include "tests/support/net/network_namespace.h"
#include "tests/support/patience.h"
#include "tests/support/sim/simulated_clock.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

class ActivityTest : public testing::Test {
 protected:
  Nanoseconds pause() {
    return Activity::Sleep(activity, {100ms, 5s}, [] {}).length();
  }

  SimulatedClock clock;
  Activity activity{clock};
};

TEST_F(ActivityTest, Pause_GrowsWithTheIdleTime_UntilSomethingHappens) {
  EXPECT_EQ(pause(), 100ms);
  clock.advance(4s);
  EXPECT_EQ(pause(), 1s);
  clock.advance(1h);
  EXPECT_EQ(pause(), 5s);
  activity.note();
  EXPECT_EQ(pause(), 100ms);
}

TEST_F(ActivityTest, Pause_StaysShortUntilAllWorkHasEnded) {
  activity.set_working(true);
  activity.set_working(true);
  activity.set_working(false);
  clock.advance(1h);
  EXPECT_EQ(pause(), 100ms);
  activity.set_working(false);
  clock.advance(8s);
  EXPECT_EQ(pause(), 2s);
}

TEST_F(ActivityTest, Activity_EndsOnlyExtendedPauses_AndEachOnce) {
  clock.advance(2s);
  std::string woken;
  const Activity::Sleep extended(activity, {100ms, 5s}, [&] { woken += "extended"; });
  const Activity::Sleep usual(activity, {1s, 5s}, [&] { woken += "usual"; });
  {
    const Activity::Sleep over(activity, {100ms, 5s}, [&] { woken += "over"; });
  }
  activity.note();
  activity.note();
  EXPECT_EQ(woken, "extended");
}

TEST_F(ActivityTest, IdleWorker_SleepsUntilTheNextActivity) {
  clock.advance(24h);
  std::atomic<int> steps = 0;
  const auto step = [&] {
    ++steps;
    return StepPause(1ms, 1h);
  };
  Worker worker("test", step, &activity);
  const auto stepped_once = [&] { return steps == 1; };
  EXPECT_TRUE(eventually(stepped_once) && stays(stepped_once, 50ms));
  activity.note();
  // Limit: the activity must wake the worker before its sleep ends.
  EXPECT_TRUE(eventually([&] { return steps > 10; }, std::chrono::seconds(20)));
  worker.stop();
  EXPECT_TRUE(worker.ended_by(Progress::now() + 1min));
}

TEST(NetworkWatch, ChangedAddressRouteOrLink_IsReportedAndRepeated) {
  if (const std::string why = why_no_namespaces(); !why.empty()) GTEST_SKIP() << why;
  const NetworkNamespace space;
  const NetworkNamespace::Scope inside(space);
  for (const char* change : {"address add 192.0.2.1/32 dev lo", "route add 192.0.2.8/29 dev lo", "link set lo down"}) {
    std::atomic<int> reports = 0;
    const NetworkWatch watch([&] { ++reports; });
    EXPECT_TRUE(stays([&] { return reports == 0; }, 50ms));
    space.ip(change);
    EXPECT_TRUE(eventually([&] { return reports >= 2; })) << change;
  }
}

}  // namespace
}  // namespace holdfast
