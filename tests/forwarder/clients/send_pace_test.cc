// The limit `records_per_second`, on a simulated clock.
#include "forwarder/clients/send_pace.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

namespace holdfast {
namespace {

using namespace std::chrono_literals;

TEST(SendPace, NoSecond_HoldsMoreThanTheRate_AndLateWakeUpsCostLittle) {
  for (const std::uint32_t rate : {1U, 80U, 100U, 5000U}) {
    SendPace pace(rate);
    std::vector<Nanoseconds> times;
    for (Nanoseconds now = 1h; now < 1h + 5s; now += 3ms) {
      for (; pace.wait(now) == 0ns; pace.sent(now)) times.push_back(now);
    }
    EXPECT_GE(times.size(), std::size_t{rate} * 49 / 10) << rate;
    for (std::size_t first = 0; first + rate < times.size(); ++first)
      ASSERT_GE(times[first + rate] - times[first], 1s) << rate;
  }
}

TEST(SendPace, BatchesOfAnySize_StayWithinTheRate_AndReachIt) {
  constexpr std::size_t kRate = 100;
  const std::vector<std::vector<std::size_t>> patterns = {{60}, {100}, {1000}, {7}, {1, 1, 1, 100}, {99, 2}};
  for (const std::vector<std::size_t>& sizes : patterns) {
    SendPace pace(kRate);
    std::vector<Nanoseconds> times;
    std::size_t batches = 0;
    for (Nanoseconds now = 1h; now < 1h + 20s; now += pace.wait(now)) {
      const std::size_t records = std::min(sizes[batches++ % sizes.size()], pace.allowance(now));
      ASSERT_GT(records, 0U);
      pace.sent(now, records);
      times.insert(times.end(), records, now);
    }
    EXPECT_GE(times.size(), kRate * 19) << sizes.front();
    for (std::size_t first = 0; first + kRate < times.size(); ++first)
      ASSERT_GE(times[first + kRate] - times[first], 1s) << sizes.front();
  }
}

TEST(SendPace, WithoutALimit_NothingWaits) {
  SendPace pace(0);
  pace.sent(1h, 1'000'000);
  EXPECT_EQ(pace.wait(1h), 0ns);
  EXPECT_EQ(pace.allowance(1h), SIZE_MAX);
}

}  // namespace
}  // namespace holdfast
