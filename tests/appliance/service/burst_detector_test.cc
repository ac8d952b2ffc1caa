// When the service returns free memory to the kernel.
#include "appliance/service/burst_detector.h"

#include <gtest/gtest.h>

namespace holdfast {
namespace {

TEST(BurstDetector, Burst_EndsOnce_AfterItsFlush) {
  BurstDetector bursts;
  EXPECT_FALSE(bursts.has_ended(10, 10));
  EXPECT_FALSE(bursts.has_ended(50'000, 30'000));
  EXPECT_FALSE(bursts.has_ended(50'000, 0));
  EXPECT_TRUE(bursts.has_ended(50'010, 10));
  EXPECT_FALSE(bursts.has_ended(50'010, 10));
}

}  // namespace
}  // namespace holdfast
