#include "forwarder/net/call_watch.h"

#include <gtest/gtest.h>

#include "tests/support/patience.h"

namespace holdfast {
namespace {

using namespace std::chrono_literals;

TEST(CallWatch, SleepsBetweenCalls_AndReportsEachLateOne) {
  std::atomic<int> samples = 0;
  std::atomic<int> reports = 0;
  const auto no_progress = [&] {
    ++samples;
    return std::uint64_t{0};
  };
  CallWatch watch(10ms, no_progress, [&] { ++reports; });
  const auto is_asleep = [&] { return stays([&, before = samples.load()] { return samples == before; }, 1200ms); };
  for (int round = 0; round < 2; ++round) {
    ASSERT_TRUE(eventually(is_asleep));
    reports = 0;
    const CallWatch::Call call(watch);
    EXPECT_TRUE(eventually([&] { return reports >= 2; }));
  }
}

}  // namespace
}  // namespace holdfast
