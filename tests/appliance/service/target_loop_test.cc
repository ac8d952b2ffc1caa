#include "appliance/service/target_loop.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

using namespace std::chrono_literals;

ForwarderStatus in_flight(std::size_t bytes) {
  ForwarderStatus status;
  status.step_entered = 1h;
  status.window.bytes = bytes;
  return status;
}

TEST(TargetLoop, NothingSettledForTenMinutes_Hangs_UntilSomethingIs) {
  ForwarderStatus status = in_flight(1000);
  EXPECT_FALSE(hangs(status, 1h + 10min));
  EXPECT_TRUE(hangs(status, 1h + 11min));
  status.last_settled = 30min;
  EXPECT_TRUE(hangs(status, 1h + 11min)) << "that was before";
  status.last_settled = 1h + 2min;
  EXPECT_FALSE(hangs(status, 1h + 11min));
  status.step_entered.reset();
  EXPECT_FALSE(hangs(status, 9h)) << "it rests";
}

// Leaving for it would send it again from the start, in every life.
TEST(TargetLoop, ALargeObjectOnASlowLink_IsNoHang) {
  const std::size_t bytes = 64u << 20;
  const Nanoseconds at_20_kilobytes = std::chrono::seconds(bytes / 20'000);
  EXPECT_FALSE(hangs(in_flight(bytes), 1h + at_20_kilobytes));
  EXPECT_TRUE(hangs(in_flight(bytes), 24h));
}

}  // namespace
}  // namespace holdfast
