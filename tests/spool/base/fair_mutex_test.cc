#include "spool/base/fair_mutex.h"

#include <gtest/gtest.h>
#include <sched.h>

#include <atomic>
#include <thread>

namespace holdfast {
namespace {

constexpr int kTimes = 50;
constexpr int kMostRounds = 2000;  // of a millisecond

TEST(FairMutex, IsHadByWhoeverWaits_ThoughAnotherTakesItAgainAtOnce) {
  // On one processor, which the busy thread does not give up when it gives the mutex back: as the program's threads.
  const sched_param none{};
  ASSERT_EQ(::sched_setscheduler(0, SCHED_BATCH, &none), 0);
  cpu_set_t one;
  CPU_ZERO(&one);
  CPU_SET(static_cast<unsigned>(::sched_getcpu()), &one);
  ASSERT_EQ(::sched_setaffinity(0, sizeof one, &one), 0);

  FairMutex mutex;
  std::atomic<int> rounds{0};
  std::jthread busy([&](const std::stop_token& stop) {
    while (!stop.stop_requested() && rounds < kMostRounds) {
      const std::lock_guard lock(mutex);
      const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(1);
      while (std::chrono::steady_clock::now() < end) continue;
      ++rounds;
    }
  });
  for (int time = 0; time < kTimes; ++time) {
    const int begun = rounds;
    while (rounds == begun && rounds < kMostRounds) std::this_thread::yield();  // it is at work
    const std::lock_guard lock(mutex);
  }
  EXPECT_LT(rounds, kMostRounds) << "it was had only when nobody else wanted it";
}

}  // namespace
}  // namespace holdfast
